package http

import (
	"mime"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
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

// sink takes the results of a batch in one format of reply.
type sink interface {
	query.Sink
	finish() error        // the batch is done
	fail(err error) error // it failed; the error returned is answered by itself
}

// newSink picks the format that the Accept header names first among those that are known.
func newSink(out *resultWriter, accept string, c clock.Clock) (sink, error) {
	unknown := ""
	for media := range strings.SplitSeq(accept, ",") {
		name, parameters, err := mime.ParseMediaType(media)
		if err != nil {
			continue
		}
		switch name {
		case mediaNDJSON, "application/ndjson", "application/jsonl":
			out.media = mediaNDJSON
			return &ndjsonSink{out: out}, nil
		case mediaArrow:
			out.media = mediaArrow
			return &arrowSink{out: out}, nil
		case "text/csv":
			out.media = mediaCSV
			return &csvSink{out: out, separator: ',', formulas: parameters["formulas"] != "escaped"}, nil
		case "text/tab-separated-values":
			out.media = mediaTSV
			return &csvSink{out: out, separator: '\t', formulas: parameters["formulas"] != "escaped"}, nil
		case mediaParquet:
			out.media = mediaParquet
			return &parquetSink{out: out}, nil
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
	out.media = echo.MIMEApplicationJSON
	return newJSONSink(out, c), nil
}

// single lets one result through: these formats cannot tell where the next one begins.
type single struct{ results int }

func (s *single) next() error {
	if s.results++; s.results > 1 {
		return problem.New(problem.BadRequest, "this format holds the result of one statement").
			WithHint("accept application/json, or send one statement that returns rows; this error does not undo writes")
	}
	return nil
}

// resultType is the type of a result's column in formats that have Kalam's types alone: the integers
// that only queries have become wider ones, and everything else text, as in JSON.
func resultType(sqlType string) expr.Type {
	switch sqlType {
	case "TINYINT", "UTINYINT":
		return expr.Type{Kind: expr.SmallInt}
	case "USMALLINT":
		return expr.Type{Kind: expr.Integer}
	case "UINTEGER":
		return expr.Type{Kind: expr.BigInt}
	case "HUGEINT", "UBIGINT", "UHUGEINT":
		return expr.Type{Kind: expr.Decimal, Precision: maxDigits}
	}
	t, err := expr.ParseType(sqlType)
	if err != nil || t.Kind == expr.Null {
		return expr.Type{Kind: expr.Text}
	}
	return t
}

// resultValue is v as the type of its column: what has no type of its own comes as text.
func resultValue(v expr.Value, t expr.Type) (expr.Value, error) {
	switch {
	case v.IsNull() || v.Kind() == t.Kind && t.Kind != expr.List:
		return v, nil
	case t.Kind == expr.Text:
		return expr.TextOf(csvText(v)), nil
	case t.Kind != expr.List:
		return expr.CastValue(v, t)
	}
	elements := make([]expr.Value, len(v.List()))
	for i, e := range v.List() {
		var err error
		if elements[i], err = resultValue(e, *t.Elem); err != nil {
			return v, err
		}
	}
	return expr.ListOf(elements), nil
}
