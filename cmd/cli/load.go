package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cmd/internal/loader"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/system/clock"
)

// loadFlags are the flags of kalam load that are no options of the rows themselves.
type loadFlags struct {
	loader.Options
	format string
	skip   uint32
	types  []string
	paths  []string

	journals string // see Program.Journals
}

func loadCommand(journals string) *cobra.Command {
	f := &loadFlags{journals: journals}
	cmd := &cobra.Command{
		Use:   "load FILE...",
		Short: "Write files into tables",
		Long: `Writes files into tables: CSV, TSV, JSON, NDJSON, xlsx, Parquet and Arrow, also when compressed with
gzip, zstd, bzip2, xz or zip. - is standard input. The encoding, the separator, the header and the
way numbers and dates are written are detected. Notes say what was decided and what was skipped.

If there is no table of the file's name, it is created with the types that fit the rows. The
statement is printed; --dry-run does no more than that.

The command can be run again, after an interruption or with a corrected or longer file: it writes
only the rows that are missing.`,
		Example: `  kalam load people.csv
  kalam load flights.parquet --table app.flights --key id
  curl -s https://example.com/data.json | kalam load - --table data`,
		Args: cobra.MinimumNArgs(1),
		RunE: f.run,
	}
	addServerFlags(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&f.Table, "table", "t", "", "the table, with its schema if that is not default; by default it is called as the file")
	flags.StringVar(&f.format, "format", "", "csv, tsv, json, ndjson, xlsx, parquet or arrow, if the file does not show it")
	flags.StringVar(&f.Encoding, "encoding", "", "the encoding of a text, such as utf-8, windows-1252 or shift_jis; by default it is detected")
	flags.StringVar(&f.Sheet, "sheet", "", "the sheet of a workbook; by default the first that holds a table")
	flags.Uint32Var(&f.skip, "skip", 0, "the number of lines above the header; by default titles and comments are detected")
	flags.BoolVar(&f.AllLines, "all-lines", false, "load lines that look like comments, repeated headers or a footer, and lines of empty cells, as rows")
	flags.StringVar(&f.Mode, "mode", "insert", "insert new rows, upsert replaces those that exist, patch changes the given columns, delete takes keys")
	flags.StringSliceVar(&f.Key, "key", nil, "the columns of a new table's primary key; by default id if all are different, else rows get a row_id")
	flags.StringArrayVar(&f.types, "type", nil, "the type of a column of a new table: --type zip=TEXT")
	flags.BoolVar(&f.Stream, "stream", false, "make a table to which rows are only ever added; it needs no key")
	flags.StringVar(&f.Rejects, "rejects", "", "a table that takes rows that are refused, each with its reason; by default the first one ends the command")
	flags.BoolVar(&f.Again, "again", false, "write rows once more that were loaded before")
	flags.BoolVar(&f.DryRun, "dry-run", false, "only print the statement that would make the table")
	for _, o := range tabular.List {
		addRowFlag(cmd, f, o)
	}
	return cmd
}

// addRowFlag adds the flag of an option that requests for rows have too.
func addRowFlag(cmd *cobra.Command, f *loadFlags, o tabular.Option) {
	switch name := flagName(o); name {
	case "path":
		cmd.Flags().StringArrayVar(&f.paths, name, nil, o.Meaning)
	case "null":
		cmd.Flags().StringArray(name, nil, o.Meaning)
	case "ignore-unknown":
		cmd.Flags().Bool(name, false, "leave out members that are no columns")
	default:
		cmd.Flags().String(name, "", o.Meaning)
	}
}

func flagName(o tabular.Option) string {
	return strings.ReplaceAll(strings.TrimSuffix(o.Name, "."), "_", "-")
}

// query returns the options of the rows as a request has them.
func (f *loadFlags) query(cmd *cobra.Command) (url.Values, error) {
	query := url.Values{}
	for _, o := range tabular.List {
		flag := cmd.Flag(flagName(o))
		if !flag.Changed || o.Name == "path." || o.Name == "null" {
			continue
		}
		query.Set(o.Name, flag.Value.String())
	}
	nulls, err := cmd.Flags().GetStringArray("null")
	if err != nil {
		return nil, err
	}
	for _, n := range nulls {
		query.Add("null", n)
	}
	for _, p := range f.paths {
		column, path, ok := strings.Cut(p, "=")
		if !ok {
			return nil, fmt.Errorf("--path %s: want COLUMN=PATH, such as customer=data.object.customer", p)
		}
		query.Add("path."+column, path)
	}
	return query, nil
}

func (f *loadFlags) run(cmd *cobra.Command, files []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	var err error
	if f.Query, err = f.query(cmd); err != nil {
		return err
	}
	f.Types = make(map[string]string)
	for _, t := range f.types {
		column, typ, ok := strings.Cut(t, "=")
		if !ok {
			return fmt.Errorf("--type %s: want COLUMN=TYPE, such as zip=TEXT", t)
		}
		f.Types[column] = typ
	}
	f.Lines = strings.EqualFold(f.format, "ndjson") || strings.EqualFold(f.format, "jsonl")
	if f.Format, err = loader.ParseFormat(f.format); err != nil {
		return err
	}
	if cmd.Flag("skip").Changed {
		f.Skip = new(int64(f.skip))
	}
	for _, file := range files[1:] { // before the first one is loaded
		if _, err := os.Stat(file); file != "-" && errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%s: no such file or directory\nhint: --table names the table", file)
		}
	}
	server, err := connect(cmd)
	if err != nil {
		return err
	}
	l := &loader.Loader{
		Server: loader.Server{URL: server.URL, HTTP: server.HTTP}, Options: f.Options, StateDir: cmp.Or(f.journals, defaultJournals()),
		Stdin: cmd.InOrStdin(), Out: cmd.ErrOrStderr(), Script: cmd.OutOrStdout(),
		Progress: terminalOf(cmd.ErrOrStderr()), Now: clock.System{}.Now,
	}
	return l.Files(ctx, files)
}

// defaultJournals returns the default of Program.Journals.
func defaultJournals() string {
	if cache, err := os.UserCacheDir(); err == nil {
		return filepath.Join(cache, "kalam", "load")
	}
	return filepath.Join(os.TempDir(), "kalam-load-"+strconv.Itoa(os.Getuid()))
}

// terminalOf returns w if it is a terminal, and nil otherwise.
func terminalOf(w io.Writer) io.Writer {
	if isTerminal(w) {
		return w
	}
	return nil
}
