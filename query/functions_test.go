package query

import (
	"database/sql"
	"os"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// functionsFile says of each function of DuckDB what its value follows from, or that nobody may
// call it.
const functionsFile = "../internal/sql/builtin/functions.txt"

// TestFunctionsOfSelect compares that list with DuckDB's own catalog. A function that a new DuckDB
// brings is refused until somebody has taken the word away from its line.
func TestFunctionsOfSelect(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile(functionsFile)
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Split(strings.TrimSpace(string(raw)), "\n")
	catalog := functionsOfDuckDB(t)
	want := make([]string, 0, len(catalog))
	for _, line := range catalog {
		if name, _, _ := strings.Cut(line, " "); !slices.Contains(listed, line) {
			line = name + " " + string(funckind.Refused)
		}
		want = append(want, line)
	}
	if rewriting() {
		if err := os.WriteFile(functionsFile, []byte(strings.Join(want, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}
	for _, line := range want {
		if !slices.Contains(listed, line) {
			t.Errorf("%s does not have DuckDB's function %q: run the test with -rewrite, which refuses it, and allow it if it reaches nothing but its arguments", functionsFile, line)
		}
	}
	for _, line := range listed {
		if !slices.Contains(want, line) {
			t.Errorf("%s has %q, which is not what DuckDB says: run the test with -rewrite", functionsFile, line)
		}
	}
}

func TestKindOf(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]funckind.FunctionKind{
		"strftime": funckind.Plain, "NOW": funckind.Clock, "uuid": funckind.Random, "ulid": funckind.Random, "current_user_id": funckind.Caller, "list": funckind.Aggregate,
		"lag": funckind.Window, "^": funckind.Plain, "nextval": funckind.Refused, "Current_Setting": funckind.Refused, "nope": "",
	} {
		if got := builtin.FunctionKindOf(name); got != kind {
			t.Errorf("%s is of kind %q, want %q", name, got, kind)
		}
	}
}

// functionsOfDuckDB returns a line for each function that an expression may call: its name, and its
// kind if that is not plain.
func functionsOfDuckDB(t *testing.T) []string {
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	rows, err := db.QueryContext(t.Context(), `
		SELECT lower(function_name) AS name, CASE
			WHEN bool_or(function_type = 'aggregate') THEN ' aggregate'
			WHEN bool_or(function_type = 'window') THEN ' window'
			WHEN bool_and(stability = 'VOLATILE') THEN ' random'
			WHEN bool_and(stability = 'CONSISTENT_WITHIN_QUERY') OR name IN ('age', 'ago') THEN ' clock'
			WHEN name IN ('user', 'current_user', 'session_user', 'current_role') THEN ' caller'
			ELSE '' END
		FROM duckdb_functions()
		WHERE function_type IN ('scalar', 'macro', 'aggregate', 'window') AND NOT contains(function_name, ' ')
		GROUP BY name`)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	// these are none of the catalog: the grammar and the binder have them
	lines := []string{"current_time clock", "localtime clock", "unnest", "unlist"}
	for rows.Next() {
		var name, kind string
		if err := rows.Scan(&name, &kind); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, name+kind)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// TestOneTime compares what the functions of the time tell DuckDB's queries with the server's clock.
func TestOneTime(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, at TIMESTAMPTZ DEFAULT now()); INSERT INTO t (id) VALUES (1); CREATE VIEW v AS SELECT now() AS at")
	moment, day := "2026-03-01 12:00:00+00", "2026-03-01"
	for call, want := range map[string]string{
		"now()": moment, "NOW()": moment, "current_timestamp": moment, "get_current_timestamp()": moment, "transaction_timestamp()": moment,
		"localtimestamp": "2026-03-01 12:00:00", "current_localtimestamp()": "2026-03-01 12:00:00",
		"current_date": day, "current_date()": day, "today()": day,
		"current_time": "12:00:00+00", "get_current_time()": "12:00:00+00", "localtime": "12:00:00", "current_localtime()": "12:00:00",
		"ago(INTERVAL '1 hour')": "2026-03-01 11:00:00+00", "age(TIMESTAMPTZ '2026-02-28 00:00:00+00')": "1 day",
		"age(DATE '2026-02-28')": "1 day", "age(DATE '2026-03-03', DATE '2026-03-01')": "2 days",
		"(SELECT at FROM v)": moment, "(SELECT at FROM t WHERE at >= now())": moment,
	} {
		for _, quota := range []int{0, 1} {
			var c collect
			s.must(s.Run(as("root"), Request{SQL: "SELECT max(" + call + ") FROM range(3)", Quota: Quota{Threads: quota}}, &c))
			if got := c.results[0].lines(); got != want+"\n" {
				t.Errorf("%s gives %s, want %s", call, got, want)
			}
		}
	}
}
