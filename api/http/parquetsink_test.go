package http

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/tabular"
)

// TestParquetResults reads results as a consumer of the Parquet file would.
func TestParquetResults(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	for query, want := range map[string]string{
		`SELECT 1::SMALLINT AS a, 2 AS b, 3::BIGINT AS c, 1.5::REAL AS d, 'NaN'::DOUBLE AS e, 12.30 AS f, 170141183460469231731687303715884105727::HUGEINT / 10 AS g`: `{"a":1,"b":2,"c":3,"d":1.5,"e":"NaN","f":"12.30","g":1.7014118346046924e+37}`,
		`SELECT 5::HUGEINT AS a, 7::UTINYINT AS b, INTERVAL 1 DAY AS c, NULL AS d, true AS e, [1, NULL] AS f, {'x': 1} AS g, 'a' AS h, 'b' AS h`:                      `{"a":"5","b":7,"c":"1 day","d":null,"e":true,"f":[1,null],"g":"{\"x\":1}","h":"a","h_1":"b"}`,
		`SELECT DATE '2024-02-29' AS a, TIME '10:00' AS b, TIMESTAMPTZ '2024-01-31 10:00Z' AS c, '123e4567-e89b-12d3-a456-426614174000'::UUID AS d, 'ab'::BLOB AS e`:  `{"a":"2024-02-29","b":"10:00:00","c":"2024-01-31T10:00:00Z","d":"123e4567-e89b-12d3-a456-426614174000","e":"YWI="}`,
		`SELECT range AS n FROM range(300000)`: `{"n":299999}`,
		`SELECT 1 AS a WHERE false`:            ``,
	} {
		a := s.do(http.MethodPost, "/v1/sql", strings.NewReader(encodeSQL(t, query)), "Accept", mediaParquet)
		if a.status != http.StatusOK {
			t.Errorf("%s: status %d, %s", query, a.status, a.body)
			continue
		}
		p, err := tabular.NewParquet(bytes.NewReader(a.body), int64(len(a.body)))
		must(t, err)
		last := ""
		for {
			row, err := p.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			must(t, err)
			last = string(row)
		}
		if last != want {
			t.Errorf("%s: the last row is\n%s\nwant\n%s", query, last, want)
		}
	}
}

// A spreadsheet evaluates a cell that begins like a formula.
func TestCSVForSpreadsheets(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	query := encodeSQL(t, `SELECT '=1+1' AS a, -5 AS b, '-5' AS c, '@x' AS d, 'x=' AS e`)
	for accept, want := range map[string]string{
		"text/csv":                   "a,b,c,d,e\r\n=1+1,-5,-5,@x,x=\r\n",
		"text/csv; formulas=escaped": "a,b,c,d,e\r\n'=1+1,-5,'-5,'@x,x=\r\n",
		"text/tab-separated-values":  "a\tb\tc\td\te\r\n=1+1\t-5\t-5\t@x\tx=\r\n",
	} {
		if a := s.do(http.MethodPost, "/v1/sql", strings.NewReader(query), "Accept", accept); string(a.body) != want {
			t.Errorf("%s: %q, want %q", accept, a.body, want)
		}
	}
}

func encodeSQL(t *testing.T, sql string) string {
	t.Helper()
	request, err := json.Marshal(wire.SQLRequest{SQL: sql})
	must(t, err)
	return string(request)
}
