package differential

import (
	"encoding/hex"
	"encoding/json"
	"math/big"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// answer maps the ID of each result row to its value in canonical form, or to "" if the result
// contains only IDs.
type answer map[string]string

const null = "NULL"

// answerOf converts Kalam's rows to an answer. The second column has the grammar symbol's type.
func answerOf(symbol string, rows [][]datum.Value) answer {
	a := answer{}
	for _, row := range rows {
		switch {
		case len(row) == 1:
			a.add(row[0].String(), "")
		case row[1].IsNull():
			a.add(row[0].String(), null)
		default:
			a.add(row[0].String(), canonical(symbol, postgresText(row[1])))
		}
	}
	return a
}

// add adds a row. A duplicate row makes the answer differ from every correct answer.
func (a answer) add(id, value string) {
	if _, ok := a[id]; ok {
		id += " again"
	}
	a[id] = value
}

// postgresAnswer is like answerOf, for a PostgreSQL result.
func postgresAnswer(symbol string, r pgtest.Result) answer {
	a := answer{}
	for _, row := range r.Rows {
		if a[*row[0]] = null; row[1] != nil {
			a[*row[0]] = canonical(symbol, *row[1])
		}
	}
	return a
}

// where returns the IDs of the rows that have the given value.
func (a answer) where(value string) answer {
	ids := answer{}
	for id, v := range a {
		if v == value {
			ids[id] = ""
		}
	}
	return ids
}

// postgresText formats a value as PostgreSQL does.
func postgresText(v datum.Value) string {
	switch v.Kind() {
	case datum.Bool:
		return v.String()[:1]
	case datum.Blob:
		return `\x` + hex.EncodeToString([]byte(v.Str()))
	case datum.List:
		var elements []string
		for _, e := range v.List() {
			elements = append(elements, postgresText(e))
		}
		return "{" + strings.Join(elements, ",") + "}"
	}
	return v.String()
}

// canonical normalizes the text of a value, so that equal values have equal text.
func canonical(symbol, text string) string {
	switch symbol {
	case "int", "dec":
		if r, ok := new(big.Rat).SetString(text); ok {
			digits, _ := r.FloatPrec()
			return r.FloatString(digits)
		}
	case "float", "quotient":
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			digits := -1
			if symbol == "quotient" { // exact in PostgreSQL
				digits = 12
			}
			return strconv.FormatFloat(f+0, 'g', digits, 64) // -0 + 0 is 0
		}
	case "json":
		var document any
		if json.Unmarshal([]byte(text), &document) == nil {
			sorted, _ := json.Marshal(document)
			return string(sorted)
		}
	case "text":
		return strconv.Quote(text)
	}
	return text
}
