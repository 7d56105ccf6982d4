package tabular

import (
	"mime"
	"path"
	"strconv"
	"strings"
)

// Format is how the rows of a file are written.
type Format string

// The formats.
const (
	FormatCSV     Format = "csv"  // with a comma, semicolon, tab or bar between the cells
	FormatTSV     Format = "tsv"  // CSV with a tab, and \N for NULL
	FormatJSON    Format = "json" // an array of objects, or objects one after the other: NDJSON
	FormatParquet Format = "parquet"
	FormatArrow   Format = "arrow" // a stream or a file
)

// Formats are all of them.
var Formats = []Format{FormatCSV, FormatTSV, FormatJSON, FormatParquet, FormatArrow}

// FormatOfName tells the format of a file by its name. Endings that only say how it is packed, such
// as .gz, count for nothing.
func FormatOfName(name string) (f Format, ok bool) {
	for {
		ending := strings.ToLower(path.Ext(name))
		name = strings.TrimSuffix(name, path.Ext(name))
		switch ending {
		case ".gz", ".gzip", ".zst", ".zstd":
			continue
		case ".csv", ".txt":
			return FormatCSV, true
		case ".tsv", ".tab":
			return FormatTSV, true
		case ".json", ".ndjson", ".jsonl", ".geojson":
			return FormatJSON, true
		case ".parquet", ".pq":
			return FormatParquet, true
		case ".arrow", ".arrows", ".feather", ".ipc":
			return FormatArrow, true
		}
		return "", false
	}
}

// FormatOfMedia tells the format by a content type. Types that say nothing of rows, such as that of
// a form, which curl sends unless told otherwise, are none.
func FormatOfMedia(contentType string) (f Format, ok bool) {
	if contentType == "application/json" {
		return FormatJSON, true
	}
	media, _, err := mime.ParseMediaType(contentType)
	if err != nil {
		media = strings.ToLower(strings.TrimSpace(contentType))
	}
	switch media {
	case "text/csv", "application/csv":
		return FormatCSV, true
	case "text/tab-separated-values":
		return FormatTSV, true
	case "application/vnd.apache.parquet":
		return FormatParquet, true
	case "application/vnd.apache.arrow.stream", "application/vnd.apache.arrow.file":
		return FormatArrow, true
	case "application/json", "application/x-ndjson", "application/ndjson", "application/jsonl", "application/geo+json", "application/cloudevents+json":
		return FormatJSON, true
	}
	return "", false
}

// Reader gives the rows of a file or of a request, one after the other.
type Reader interface {
	// Next returns the next row as a JSON object, valid until the call after it, and io.EOF after
	// the last. Other errors are problems that name the row, or those of the source.
	Next() ([]byte, error)
	// Rejected returns the text of the row that Next has just failed at, and moves behind it. ok is
	// false if nobody can tell where the next row begins.
	Rejected() (text []byte, ok bool)
	// Rows is the number of rows so far, the one that Next has returned or failed at included.
	Rows() int64
}

// RowPrefix begins a message about one row, counted from 1.
func RowPrefix(row int64) string { return "row " + strconv.FormatInt(row, 10) + ": " }
