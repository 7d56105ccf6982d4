// Package sink encodes the results of statements as JSON, NDJSON, CSV, TSV, Arrow or Parquet while
// the statements run.
package sink

import (
	"mime"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query"
)

// The media types of results.
const (
	mediaNDJSON  = "application/x-ndjson"
	mediaCSV     = "text/csv; charset=utf-8"
	mediaTSV     = "text/tab-separated-values; charset=utf-8"
	mediaArrow   = "application/vnd.apache.arrow.stream"
	mediaParquet = "application/vnd.apache.parquet"
)

// maxDigits is the maximum precision of a DECIMAL.
const maxDigits = 38

// Sink writes the results of a batch of statements in one response format.
type Sink interface {
	query.Sink
	Finish() error        // called when the batch has succeeded
	Fail(err error) error // called when it has failed; a returned error becomes the response
}

// New selects the first supported format in the Accept header. maxJSON limits the size of a
// JSON document in bytes, unless it is 0.
func New(out *response.Writer, accept string, c clock.Clock, maxJSON int64) (Sink, error) {
	unknown, single := "", singleResult{out: out}
	for media := range strings.SplitSeq(accept, ",") {
		name, parameters, err := mime.ParseMediaType(media)
		if err != nil {
			continue
		}
		switch name {
		case mediaNDJSON, "application/ndjson", "application/jsonl":
			out.Media = mediaNDJSON
			return &ndjsonSink{singleResult: single}, nil
		case mediaArrow:
			out.Media = mediaArrow
			return &arrowSink{singleResult: single}, nil
		case "text/csv":
			out.Media = mediaCSV
			return &csvSink{singleResult: single, separator: ',', formulas: parameters["formulas"] != "escaped"}, nil
		case "text/tab-separated-values":
			out.Media = mediaTSV
			return &csvSink{singleResult: single, separator: '\t', formulas: parameters["formulas"] != "escaped"}, nil
		case mediaParquet:
			out.Media = mediaParquet
			return &parquetSink{singleResult: single}, nil
		case echo.MIMEApplicationJSON, "*/*", "application/*", "text/html", "text/plain":
			unknown = ""
		default:
			unknown = name
			continue
		}
		break
	}
	if unknown != "" {
		return nil, problem.New(problem.Unsupported, "results do not come as %s", unknown).
			WithHint("accept application/json, application/x-ndjson, text/csv, text/tab-separated-values, %s or %s", mediaArrow, mediaParquet)
	}
	out.Media = echo.MIMEApplicationJSON
	return newJSONSink(out, c, maxJSON), nil
}

// singleResult is the common part of the formats that cannot delimit several results.
type singleResult struct {
	out      *response.Writer
	results  int
	warnings []string // of all statements so far
}

func (s *singleResult) next() error {
	if s.results++; s.results > 1 {
		return secondResult("this error does not undo writes")
	}
	return nil
}

// RefuseSecondResult implements result.Single.
func (s *singleResult) RefuseSecondResult() error { return secondResult("no statement has run") }

func secondResult(effect string) error {
	return problem.New(problem.BadRequest, "this format holds the result of one statement").
		WithHint("accept application/json, or send one statement that returns rows; %s", effect)
}

// End implements query.Sink.
func (s *singleResult) End(sum query.Summary) error {
	s.summarize(sum)
	return nil
}

// summarize sends what the format has no place for.
func (s *singleResult) summarize(sum query.Summary) {
	s.out.SetPosition(sum.Position.String())
	if len(sum.Warnings) > 0 {
		s.warnings = append(s.warnings, sum.Warnings...)
		s.out.SetWarnings(s.warnings)
	}
}

func (s *singleResult) Finish() error {
	s.out.End(http.StatusOK)
	return nil
}

func (s *singleResult) Fail(err error) error { return s.out.Abort(err) }

// resultType returns the type of a result column for formats that support only Kalam's column
// types. Integer types that occur only in queries are widened, and all other such types become
// text, as in JSON.
func resultType(sqlType string) datum.Type {
	switch sqlType {
	case "TINYINT", "UTINYINT":
		return datum.Type{Kind: datum.SmallInt}
	case "USMALLINT":
		return datum.Type{Kind: datum.Integer}
	case "UINTEGER":
		return datum.Type{Kind: datum.BigInt}
	case "HUGEINT", "UBIGINT", "UHUGEINT":
		return datum.Type{Kind: datum.Decimal, Precision: maxDigits}
	}
	t, err := datum.ParseType(datum.WireName(sqlType))
	if err != nil || t.Kind == datum.Null {
		return datum.Type{Kind: datum.Text}
	}
	return t
}

// resultValue converts v to the type of its column. A value of an unsupported type becomes text.
func resultValue(v datum.Value, t datum.Type) (datum.Value, error) {
	switch {
	case v.Kind() == datum.Decimal && t.Kind == datum.Decimal && v.Scale() != t.Scale: // it has its own scale
		return datum.CastValue(v, t)
	case v.IsNull() || v.Kind() == t.Kind && t.Kind != datum.List:
		return v, nil
	case t.Kind == datum.Text:
		return datum.TextOf(csvText(v)), nil
	case t.Kind != datum.List:
		return datum.CastValue(v, t)
	}
	elements := make([]datum.Value, len(v.List()))
	for i, e := range v.List() {
		var err error
		if elements[i], err = resultValue(e, *t.Elem); err != nil {
			return v, err
		}
	}
	return datum.ListOf(elements), nil
}
