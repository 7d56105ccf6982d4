package duck

import (
	"errors"
	"strings"
	"testing"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// TestDates casts texts to dates and timestamps in the places where DuckDB does so on its own.
func TestDates(t *testing.T) {
	_, c := openTest(t)
	for _, sql := range []string{
		"SELECT TEXT::TYPE::VARCHAR", "SELECT max(v::TYPE)::VARCHAR FROM (VALUES (TEXT)) t(v)",
		"SELECT max(v)::VARCHAR FROM (VALUES ('2024-01-31'::TYPE)) t(v) JOIN (VALUES (TEXT)) s(v) USING (v)",
		"SELECT max(v)::VARCHAR FROM (VALUES ('2024-01-31'::TYPE)) t(v) WHERE v IS NOT DISTINCT FROM (SELECT TEXT)",
		"SELECT max(v)::VARCHAR FROM (VALUES ('2024-01-31'::TYPE)) t(v) NATURAL JOIN (VALUES (TEXT)) s(v)",
		"SELECT max(v)::VARCHAR FROM (VALUES ('2024-01-31'::TYPE)) t(v) WHERE v = (SELECT TEXT)",
		"SELECT max(to_json(v)::TYPE)::VARCHAR FROM (VALUES (TEXT)) t(v)",
		"SELECT (v::TYPE[])[1]::VARCHAR FROM (VALUES ([TEXT])) t(v)",
	} {
		for typ, want := range map[string]string{"DATE": "2024-01-31", "TIMESTAMP": "2024-01-31 00:00:00", "TIMESTAMPTZ": "2024-01-31 00:00:00+00"} {
			ask := func(text string) (string, error) {
				return c.Text(t.Context(), strings.NewReplacer("TYPE", typ, "TEXT", sqlquote.String(text)).Replace(sql))
			}
			for _, text := range []string{"2024-01-31", " 2024/1/31"} {
				if got, err := ask(text); err != nil || got != want {
					t.Errorf("%s, %s, %s: %s, %v, want %s", sql, typ, text, got, err, want)
				}
			}
			var e *Error
			if got, err := ask("31/1/24"); !errors.As(err, &e) || !strings.Contains(e.Message, "the year comes first") {
				t.Errorf("%s, %s: a year of two digits gives %s, %v", sql, typ, got, err)
			}
		}
	}
}

func TestJSONAsDates(t *testing.T) {
	_, c := openTest(t)
	const sql = `SELECT string_agg(coalesce(TRY_CAST(v::JSON AS TIMESTAMP)::VARCHAR, 'none'), ',')
		FROM (VALUES ('null'), (NULL), (' "2024-01-31T10:00:00"'), ('20240131'), ('{}'), ('"1/2/24"')) t(v)`
	if got, err := c.Text(t.Context(), sql); got != "none,none,2024-01-31 10:00:00,none,none,none" {
		t.Errorf("got %s, %v", got, err)
	}
	if got, err := c.Text(t.Context(), `SELECT 'null'::JSON::DATE IS NULL`); got != "true" {
		t.Errorf("null: got %s, %v", got, err)
	}
}

// TestDatesAsDuckDB compares the casts with a DuckDB that has its own.
func TestDatesAsDuckDB(t *testing.T) {
	db, ours := openTest(t)
	plain := &Conn{db: db}
	var other capi.Database
	if capi.Open(":memory:", &other) == capi.StateError || capi.Connect(other, &plain.conn) == capi.StateError {
		t.Fatal("open a plain DuckDB")
	}
	defer capi.Close(&other)
	defer plain.disconnect()
	if err := plain.Exec(t.Context(), "SET TimeZone = 'UTC'"); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"2024-02-29", "2023-02-29", "1900-02-29", "2000-02-29", "0001-01-01", "0000-01-01", "9999-12-31", "12024-01-01", "2024-1-2", "2024-00-01", "2024-13-01", "2024-01-00",
		"1582-10-10", "1969-12-31 23:59:59.999999", "1969-12-31 23:59:59.9999999", "2024-01-31T10:11:12Z", "2024-01-31 10:11:12.5", "2024-01-31 10:11", "2024-01-31 24:00:00",
		"2024-01-31 10:11:60", "2024-01-31 10:11:12+02", "2024-01-31 10:11:12 -05:30", "2024-01-31 10:11:12 Europe/Berlin", "2024-03-31 02:30:00 Europe/Berlin",
		"2024-10-27 02:30:00 Europe/Berlin", "2024-01-31 10:11:12 PST", "2024-01-31Z", "2024-01-31 ", "2024-01-31x", "infinity", "-infinity", "epoch", "0044-03-15 (BC)", "", "noon", "2024-01-31 10:11:1a",
	} {
		for _, typ := range []string{"DATE", "TIMESTAMP", "TIMESTAMPTZ"} {
			sql := "SELECT string_agg(coalesce(TRY_CAST(v AS " + typ + ")::VARCHAR, 'none'), ',') FROM (VALUES (" + sqlquote.String(text) + "), (NULL), ('2024-01-31')) t(v)"
			got, err := ours.Text(t.Context(), sql)
			want, failed := plain.Text(t.Context(), sql)
			if err != nil || failed != nil || got != want {
				t.Errorf("%q as %s is %s, %v, in DuckDB %s, %v", text, typ, got, err, want, failed)
			}
		}
	}
}
