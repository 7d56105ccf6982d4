package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/export"
	"kalamlog.dev/kalam/cmd/internal/shell"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
)

// exporting has the flags of kalam export.
type exporting struct {
	format       string
	params       []string
	spreadsheets bool
	overwrite    bool
}

func exportCommand() *cobra.Command {
	e := &exporting{}
	cmd := &cobra.Command{
		Use:   "export TABLE|QUERY [FILE]",
		Short: "Write a table, or the result of a query, into a file",
		Long: `Writes a table, or the result of a query, into a file: CSV, TSV, NDJSON, Parquet, Arrow or xlsx,
according to its extension. A name that ends with .gz or .zst is compressed. Without a FILE, or with
-, the rows go to standard output as CSV. The file appears when it is complete. Statements that
change something are refused.`,
		Example: `  kalam export people people.parquet
  kalam export "SELECT * FROM app.orders WHERE day >= '2026-01-01'" orders.csv.gz`,
		Args: cobra.RangeArgs(1, 2),
		RunE: e.run,
	}
	addServerFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&e.format, "format", "", "csv, tsv, json (NDJSON), parquet, arrow, arrows (an Arrow stream) or xlsx, if the file's name does not say it")
	f.StringArrayVar(&e.params, "param", nil, "value of $1, the next one of $2, and so on; JSON, or text if it is not JSON")
	f.BoolVar(&e.spreadsheets, "for-spreadsheets", false, "put an apostrophe before texts in CSV and TSV that a spreadsheet would run as formulas")
	f.BoolVar(&e.overwrite, "overwrite", false, "replace a file that exists")
	return cmd
}

func (e *exporting) run(cmd *cobra.Command, args []string) error {
	file := "-"
	if len(args) > 1 {
		file = args[1]
	}
	format, err := export.FormatOf(e.format, file)
	if err != nil {
		return err
	}
	old, err := os.Stat(file)
	device := err == nil && !old.Mode().IsRegular()
	if err == nil && !device && file != "-" && !e.overwrite {
		return fmt.Errorf("%s exists: --overwrite replaces it", file)
	}
	reply, err := e.query(cmd, args[0], format.Media)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	write := func(out io.Writer) error {
		packed, err := packer(out, file)
		if err == nil {
			err = format.Write(packed, reply.Body, cmd.ErrOrStderr())
		}
		if err != nil {
			return err
		}
		shell.PrintWarnings(cmd.ErrOrStderr(), reply)
		return packed.Close()
	}
	if file == "-" {
		return write(cmd.OutOrStdout())
	}
	if device {
		return writeDevice(file, write)
	}
	size, err := writeExport(file, write)
	if err == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s: %d bytes\n", file, size)
	}
	return err
}

// tableName is what is no query: a name, perhaps with a schema.
var tableName = regexp.MustCompile(`^([\p{L}_][\p{L}\p{N}_]*|"[^"]+")(\.([\p{L}_][\p{L}\p{N}_]*|"[^"]+"))?$`)

func (e *exporting) query(cmd *cobra.Command, sql, media string) (*http.Response, error) {
	if err := checkUTF8("the query", sql); err != nil {
		return nil, err
	}
	sql = strings.TrimSpace(sql)
	isTable := tableName.MatchString(sql)
	if !isTable && !query.ReadsOnly(sql) {
		return nil, errors.New("kalam export runs only queries: use kalam sql for other statements")
	}
	server, err := connect(cmd)
	if err != nil {
		return nil, err
	}
	post := func(r wire.SQLRequest, media string) (*http.Response, error) {
		return postQuery(cmd.Context(), server.HTTP, server.URL, r, media)
	}
	if isTable {
		if sql, err = queryOfTable(post, sql); err != nil {
			return nil, err
		}
	}
	if e.spreadsheets {
		media += "; formulas=escaped" // formats without formulas ignore it
	}
	reply, err := post(wire.SQLRequest{SQL: sql, Params: jsonParams(e.params)}, media)
	if err != nil || reply.StatusCode == http.StatusOK {
		return reply, err
	}
	defer reply.Body.Close()
	var refused wire.ErrorReply
	if err := json.NewDecoder(reply.Body).Decode(&refused); err != nil {
		return nil, fmt.Errorf("the reply is no result, is this a Kalam server? %w", err)
	}
	shell.PrintError(cmd.ErrOrStderr(), &refused.Error)
	return nil, errSilent
}

// queryOfTable returns the query that exports a table. If the caller sees rows of other users in it, the
// first column is their owner. Otherwise the file has no owners, so that any user can load it.
func queryOfTable(post func(wire.SQLRequest, string) (*http.Response, error), table string) (string, error) {
	all := "SELECT * FROM " + table
	reply, err := post(wire.SQLRequest{SQL: all + " WHERE _user <> current_user_id() LIMIT 1"}, "application/json")
	if err != nil {
		return "", err
	}
	defer reply.Body.Close()
	var others struct {
		Results []wire.Result `json:"results"`
		Error   *wire.Error   `json:"error"`
	}
	if err := json.NewDecoder(reply.Body).Decode(&others); err != nil {
		return "", fmt.Errorf("the reply is no result, is this a Kalam server? %w", err)
	}
	isOwner := func(c wire.Column) bool { return c.Name == "_user" }
	switch {
	case others.Error != nil && others.Error.Code == string(problem.UnknownColumn):
		return all, nil
	case others.Error != nil || len(others.Results) == 0: // the export reports the error, or has the owners
	case slices.ContainsFunc(others.Results[0].Columns, isOwner): // a view shows it
		return all, nil
	case len(others.Results[0].Rows) == 0:
		return all + " WHERE _user = current_user_id()", nil // another user may write meanwhile
	}
	return "SELECT _user, * FROM " + table, nil
}

// postQuery sends a query that includes all acknowledged writes.
func postQuery(ctx context.Context, client *http.Client, url string, r wire.SQLRequest, media string) (*http.Response, error) {
	r.AtLeast = "latest"
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/sql", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", media)
	reply, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("send the query: %w", err)
	}
	return reply, nil
}

// writeExport writes a temporary file next to file, and renames it when it is complete. A file that
// exists keeps its permissions, and a symbolic link keeps pointing to it.
func writeExport(file string, write func(io.Writer) error) (size int64, err error) {
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	part, err := os.OpenFile(filepath.Join(filepath.Dir(file), ".kalam-"+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return 0, fmt.Errorf("create %s: %w", file, errors.Unwrap(err)) // without the temporary name
	}
	defer func() { _ = os.Remove(part.Name()) }() // there is none after the move
	if old, missing := os.Stat(file); missing == nil {
		err = part.Chmod(old.Mode().Perm())
	}
	if err == nil {
		err = write(part)
	}
	size, _ = part.Seek(0, io.SeekCurrent) // only reported
	if err := errors.Join(err, part.Close()); err != nil {
		return 0, err
	}
	return size, os.Rename(part.Name(), file)
}

// writeDevice writes to a pipe or a device, which must not be replaced.
func writeDevice(file string, write func(io.Writer) error) error {
	out, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(write(out), out.Close())
}

// packer packs what is written to out as the name of the file says.
func packer(out io.Writer, file string) (io.WriteCloser, error) {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".gz", ".gzip":
		return gzip.NewWriter(out), nil
	case ".zst", ".zstd":
		return zstd.NewWriter(out)
	}
	return unpacked{out}, nil
}

// unpacked is a writer that needs no end.
type unpacked struct{ io.Writer }

// Close implements io.Closer.
func (unpacked) Close() error { return nil }
