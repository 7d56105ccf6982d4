package pgdialect

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestExplainAsJSON(t *testing.T) {
	c := connect(t, startKalam(t))
	must(t, c.Exec(t.Context(), "CREATE TABLE t (id int PRIMARY KEY)").Close())
	r := c.ExecParams(t.Context(), "EXPLAIN (ANALYZE, FORMAT JSON) SELECT * FROM t WHERE id = 1", nil, nil, nil, nil).Read()
	must(t, r.Err)
	var plans []struct{ Plan map[string]string }
	must(t, json.Unmarshal(r.Rows[0][0], &plans))
	if p := plans[0].Plan; len(r.Rows) != 1 || r.FieldDescriptions[0].Name != "QUERY PLAN" || p["table"] != "default.t" || p["Node Type"] == "" {
		t.Errorf("got %s", r.Rows)
	}
}

// A dump prints NOT IN as <> ALL.
func TestRestoredPartialIndexServesQueries(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE jobs (id int PRIMARY KEY, n int, state varchar);
		CREATE INDEX open ON jobs (n) WHERE ((state)::text <> ALL ((ARRAY['done'::varchar, 'lost'::varchar])::text[]))`, "[]")
	for states, serves := range map[string]bool{"'done', 'lost'": true, "'done', 'new'": false} {
		plan, err := respond(t.Context(), c, "EXPLAIN SELECT * FROM jobs WHERE n = 1 AND state NOT IN ("+states+")", nil)
		if err != nil || strings.Contains(plan, "index open") != serves {
			t.Errorf("%s: got %s, %v", states, plan, err)
		}
	}
}
