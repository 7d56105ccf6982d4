package export

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/ipc"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/shell"
	"kalamlog.dev/kalam/internal/format/tabular"
)

// Format is a file format that a result can be written in.
type Format struct {
	// Media is the media type to request from the server.
	Media string
	// Write writes the server's reply to out, and remarks for the user to notes.
	Write func(out io.Writer, reply io.Reader, notes io.Writer) error
}

const mediaArrow = "application/vnd.apache.arrow.stream"

var formats = map[string]Format{
	"csv":     {"text/csv", writeCSV},
	"tsv":     {"text/tab-separated-values", writeTSV},
	"json":    {"application/x-ndjson", writeNDJSON},
	"parquet": {"application/vnd.apache.parquet", writeUnchanged},
	"arrow":   {mediaArrow, writeArrowFile},
	"arrows":  {mediaArrow, writeUnchanged},
	"xlsx":    {mediaArrow, writeWorkbook},
}

// unsupported are the extensions of well-known formats that must not be given CSV instead.
var unsupported = []string{
	".xls", ".xlsm", ".xlsb", ".ods", ".avro", ".orc", ".xml", ".zip", ".bz2", ".xz", ".lz4", ".7z",
}

// FormatOf returns the format with the given name or, if name is empty, the format that the
// extension of file stands for. The default is CSV. The file "-" is standard output.
func FormatOf(name, file string) (Format, error) {
	if name == "" {
		if extension := extensionOf(file); slices.Contains(unsupported, extension) {
			return Format{}, fmt.Errorf("%s files cannot be written: use .csv, .tsv, .ndjson, .parquet, "+
				".arrow or .xlsx, and add .gz or .zst to compress", extension)
		}
		name = nameOf(file)
	}
	if name == "ndjson" {
		name = "json"
	}
	if name == "arrow" && (file == "-" || extensionOf(file) == ".arrows") {
		name = "arrows" // readers of the file format need to seek, which a pipe does not allow
	}
	format, ok := formats[name]
	if !ok {
		return Format{}, fmt.Errorf("unknown format %q: want one of %v", name, slices.Sorted(maps.Keys(formats)))
	}
	return format, nil
}

func nameOf(file string) string {
	if extensionOf(file) == ".xlsx" {
		return "xlsx"
	}
	if format, ok := tabular.FormatOfName(file); ok {
		return string(format)
	}
	return "csv"
}

// extensionOf returns the extension of file in lower case, ignoring that of gzip or zstd.
func extensionOf(file string) string {
	file = strings.ToLower(file)
	for _, compressed := range []string{".gz", ".gzip", ".zst", ".zstd"} {
		file = strings.TrimSuffix(file, compressed)
	}
	return filepath.Ext(file)
}

func endedEarly(err error) error { return fmt.Errorf("the result ended early: %w", err) }

// writeUnchanged copies a reply. The server reports a failure by breaking the reply off.
func writeUnchanged(out io.Writer, reply io.Reader, _ io.Writer) error {
	if _, err := io.Copy(out, reply); err != nil {
		return endedEarly(err)
	}
	return nil
}

// writeCSV is writeTSV with a note if NULL cannot be told from an empty text.
func writeCSV(out io.Writer, reply io.Reader, notes io.Writer) error {
	empty := &emptyRows{}
	err := writeTSV(io.MultiWriter(out, empty), reply, notes)
	if err == nil && empty.count > 0 {
		fmt.Fprintf(notes, "note: rows written as \"\", which in a CSV of one column is NULL or an empty text (TSV tells them apart): %d\n", empty.count)
	}
	return err
}

// emptyRows counts the rows of a CSV that are one quoted, empty cell.
type emptyRows struct {
	count          int
	length, quotes int // in the current row
}

// Write implements io.Writer.
func (e *emptyRows) Write(p []byte) (int, error) {
	for _, c := range p {
		switch {
		case c == '"':
			e.quotes++
		case c == '\n' && e.quotes%2 == 0:
			if e.length == 2 && e.quotes == 2 {
				e.count++
			}
			e.length, e.quotes = 0, 0
			continue
		}
		e.length++
	}
	return len(p), nil
}

// writeTSV ends lines with LF.
func writeTSV(out io.Writer, reply io.Reader, notes io.Writer) error {
	return writeUnchanged(shell.UnixLines(out), reply, notes)
}

// writeNDJSON checks the last line, in which the server reports a failure.
func writeNDJSON(out io.Writer, reply io.Reader, notes io.Writer) error {
	last := &lastLine{out: out}
	if err := writeUnchanged(last, reply, notes); err != nil {
		return err
	}
	var failed wire.ErrorReply
	if json.Unmarshal(last.text, &failed) == nil && failed.Error.Code != "" && failed.Error.SQLState != "" {
		return fmt.Errorf("the result ended early: %s", failed.Error.Message)
	}
	return nil
}

// lastLine remembers the last line that passes through.
type lastLine struct {
	out  io.Writer
	text []byte
}

// Write implements io.Writer.
func (l *lastLine) Write(p []byte) (int, error) {
	if end := bytes.LastIndexByte(bytes.TrimSuffix(p, []byte("\n")), '\n'); end >= 0 {
		l.text = append(l.text[:0], p[end+1:]...)
	} else {
		if bytes.HasSuffix(l.text, []byte("\n")) {
			l.text = l.text[:0]
		}
		l.text = append(l.text, p...)
	}
	return l.out.Write(p)
}

// writeArrowFile converts an Arrow stream to the Arrow file format, which is also Feather version 2.
func writeArrowFile(out io.Writer, reply io.Reader, _ io.Writer) error {
	in, err := ipc.NewReader(reply)
	if err != nil {
		return endedEarly(err)
	}
	defer in.Release()
	file, err := ipc.NewFileWriter(out, ipc.WithSchema(in.Schema()))
	if err != nil {
		return fmt.Errorf("write the Arrow file: %w", err)
	}
	for in.Next() {
		if err := file.Write(in.RecordBatch()); err != nil {
			return fmt.Errorf("write the Arrow file: %w", err)
		}
	}
	if err := checkComplete(in, reply); err != nil {
		return err
	}
	return file.Close()
}

// checkComplete returns an error if the stream that in has read from reply was broken off. The Arrow
// reader takes the end of its input between two batches for the end of the stream.
func checkComplete(in *ipc.Reader, reply io.Reader) error {
	if err := in.Err(); err != nil {
		return endedEarly(err)
	}
	return writeUnchanged(io.Discard, reply, nil)
}
