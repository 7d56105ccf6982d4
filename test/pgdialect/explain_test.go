package pgdialect

import (
	"encoding/json"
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
