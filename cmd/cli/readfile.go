package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/api/http/fileprogram"
	"kalamlog.dev/kalam/cmd/internal/loader"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
)

// What a process that reads a file for a server may take: memory, and disk space for the file.
const (
	readFileMemory = 2 << 30
	readFileSize   = 4 << 30
)

// readFileCommand is what a server runs for requests with Parquet or Arrow, and for previews.
func readFileCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "read-file FORMAT",
		Short:  "Turn a Parquet or Arrow file on standard input into NDJSON",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for resource, most := range map[int]uint64{syscall.RLIMIT_DATA: readFileMemory, syscall.RLIMIT_FSIZE: readFileSize} {
				if err := syscall.Setrlimit(resource, &syscall.Rlimit{Cur: most, Max: most}); err != nil {
					return fmt.Errorf("limit the process: %w", err)
				}
			}
			if args[0] == fileprogram.DetectFormat {
				return previewFile(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			if err := readFile(cmd.InOrStdin(), cmd.OutOrStdout(), tabular.Format(args[0])); err != nil {
				message := err.Error()
				if p := problem.As(err); p != nil {
					message = p.Message
				}
				fmt.Fprint(cmd.ErrOrStderr(), message)
				return errSilent
			}
			return nil
		},
	}
}

// previewFile reads a file as kalam load does. The server accepts an error of one short line.
func previewFile(ctx context.Context, in io.Reader, out, stderr io.Writer) error {
	w := bufio.NewWriterSize(out, 64<<10)
	query, err := url.ParseQuery(os.Getenv(fileprogram.ParametersVariable))
	if err == nil {
		err = loader.Preview(ctx, in, w, query)
	}
	if err := errors.Join(err, w.Flush()); err != nil {
		message := strings.NewReplacer("\nhint: ", "; ", "\n", " ").Replace(err.Error())
		fmt.Fprint(stderr, strings.ToValidUTF8(message[:min(len(message), fileprogram.MaxError)], ""))
		return errSilent
	}
	return nil
}

func readFile(in io.Reader, out io.Writer, f tabular.Format) error {
	rows, done, err := openRows(in, f)
	if err != nil {
		return err
	}
	defer done()
	texts := strings.Split(os.Getenv(fileprogram.TextColumnsVariable), "\n")
	rows.Fit(func(column string) bool {
		return slices.ContainsFunc(texts, func(name string) bool { return strings.EqualFold(name, column) })
	})
	w := bufio.NewWriterSize(out, 64<<10)
	for {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			return w.Flush()
		}
		if err != nil {
			return errors.Join(w.Flush(), err)
		}
		if _, err := w.Write(append(row, '\n')); err != nil {
			return err
		}
	}
}

// openRows reads Arrow as it comes. The index of a Parquet file is at its end, so that is kept in a
// file that has no name.
func openRows(in io.Reader, f tabular.Format) (rows tabular.Typed, done func(), err error) {
	if f == tabular.FormatArrow {
		rows, err = tabular.NewArrow(in)
		return rows, func() {}, err
	}
	file, err := os.CreateTemp(".", "parquet")
	if err != nil {
		return nil, nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, nil, err
	}
	size, err := io.Copy(file, in)
	if err != nil {
		return nil, nil, fmt.Errorf("the file is larger than %d GiB, or there is no space for it", readFileSize>>30)
	}
	rows, err = tabular.NewParquet(file, size)
	return rows, func() { _ = file.Close() }, err
}
