package tabular

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// Spelling says how the values of a file are written where that is not how Kalam writes them. The
// zero value is Kalam's own way, and refuses what may be meant in two ways: 1,234 and 1/2/2024.
type Spelling struct {
	Decimal Decimal
	Dates   DateOrder
	Epoch   EpochUnit
	Cells   bool // strings are the cells of a file without types: lists and JSON are texts there
}

var (
	numbers  = []datum.Kind{datum.SmallInt, datum.Integer, datum.BigInt, datum.Real, datum.Double, datum.Decimal}
	instants = []datum.Kind{datum.Date, datum.Timestamp, datum.TimestampTZ}
)

// Value reads the JSON value raw, without anything around it, as type t. The error is a
// *problem.Error.
func (s *Spelling) Value(raw []byte, t datum.Type) (datum.Value, error) {
	quoted := len(raw) > 1 && raw[0] == '"'
	switch {
	case t.Kind == datum.Text:
		return datum.FromJSON(asString(raw), t)
	case !quoted:
		return s.bare(raw, t)
	case *s == Spelling{}:
		return datum.FromJSON(raw, t)
	}
	text := raw[1 : len(raw)-1]
	if bytes.IndexByte(text, '\\') >= 0 {
		text = []byte(jsontext.Unquote(raw))
	}
	return s.text(raw, bytes.TrimSpace(text), t)
}

// asString makes a string of a number, true or false: events have either where a text is due.
func asString(raw []byte) []byte {
	if len(raw) > 0 && (raw[0] == '-' || raw[0] >= '0' && raw[0] <= '9' || raw[0] == 't' || raw[0] == 'f') && jsonscan.Valid(string(raw)) {
		return slices.Concat([]byte{'"'}, raw, []byte{'"'})
	}
	return raw
}

// bare reads a value that is no string.
func (s *Spelling) bare(raw []byte, t datum.Type) (datum.Value, error) {
	if s.Epoch != "" && slices.Contains(instants, t.Kind) {
		if instant, ok := s.Epoch.instant(raw); ok {
			return datum.FromJSON(instant, t)
		}
	}
	return datum.FromJSON(raw, t)
}

// text reads a string. raw is the whole value, text what is in it but for the space around.
func (s *Spelling) text(raw, text []byte, t datum.Type) (datum.Value, error) {
	switch {
	case s.Cells && len(text) == 0 && t.Kind != datum.Blob:
		return datum.Value{}, nil
	case s.Cells && (t.Kind.IsJSON() || t.Kind == datum.List):
		return datum.FromJSON(text, t)
	case slices.Contains(numbers, t.Kind):
		return s.number(text, t)
	case slices.Contains(instants, t.Kind):
		return s.instant(text, t)
	case s.Cells:
		return datum.FromJSON(jsontext.AppendString(nil, text), t)
	}
	return datum.FromJSON(raw, t)
}

func (s *Spelling) number(text []byte, t datum.Type) (datum.Value, error) {
	n, ok := cmp.Or(s.Decimal, Point).Scan(text)
	if ok && (s.Decimal != "" || n.Group == 0) {
		v, err := datum.FromJSON(jsontext.AppendString(nil, n.Append(nil)), t)
		if err == nil && (t.Kind == datum.Real || t.Kind == datum.Double) && math.IsInf(v.Float(), 0) {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s is out of the range of %s", jsontext.Shortened(text), t)
		}
		return v, err
	}
	if s.Decimal != "" && bytes.ContainsAny(text, ".,") {
		return datum.Value{}, problem.New(problem.InvalidValue, "%q is not a %s that is written with decimal=%s", jsontext.Shortened(text), t, s.Decimal)
	}
	if _, comma := Comma.Scan(text); ok || comma {
		return datum.Value{}, problem.New(problem.InvalidValue, "%q may be written with a comma before the fraction or between thousands", jsontext.Shortened(text)).
			WithHint("say which: decimal=comma or decimal=point")
	}
	return datum.FromJSON(jsontext.AppendString(nil, text), t)
}

func (s *Spelling) instant(text []byte, t datum.Type) (datum.Value, error) {
	if s.Epoch != "" {
		if instant, ok := s.Epoch.instant(text); ok {
			return datum.FromJSON(instant, t)
		}
	}
	date, dated := ScanDate(string(text))
	if dated && s.Dates != "" {
		if iso, ok := date.AppendISO(nil, s.Dates); ok {
			return datum.FromJSON(jsontext.AppendString(nil, iso), t)
		}
	}
	v, err := datum.FromJSON(jsontext.AppendString(nil, text), t)
	if p := problem.As(err); p != nil && dated && s.Dates == "" {
		return v, p.WithHint("say what comes first: dates=dmy, dates=mdy or dates=ymd")
	}
	return v, err
}
