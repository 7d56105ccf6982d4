package policy

import (
	"fmt"
	"strings"
	"testing"
)

// check compares the rows or the error code that ann gets for the last statement with want.
func (w *world) check(sql, want string) {
	w.t.Helper()
	if reply := w.sql(w.token, sql); reply.Error != nil {
		if reply.Error.Code != want {
			w.t.Errorf("%s: %+v, want %s", sql, *reply.Error, want)
		}
	} else if got := fmt.Sprintf("%s", reply.Results[len(reply.Results)-1].Rows); got != want {
		w.t.Errorf("%s: %s, want %s", sql, got, want)
	}
}

func TestRowSecurityProtectsExistingDependents(t *testing.T) {
	t.Parallel()
	const policy = "CREATE POLICY p ON t USING (owner = current_user_id())"
	w := &world{node: startNode(t), token: token("")}
	for i, protect := range []string{policy, "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "BEGIN; " + policy + "; COMMIT"} {
		w.useNewSchema(fmt.Sprint("s", i))
		w.admin(`CREATE TABLE t (id INT PRIMARY KEY, owner TEXT); INSERT INTO t VALUES (1, 'bob');
			CREATE MATERIALIZED VIEW direct AS SELECT * FROM t; CREATE QUEUE jobs AS SELECT * FROM direct;
			CREATE VIEW plain AS SELECT * FROM t; CREATE MATERIALIZED VIEW periodic WITH (refresh = '1h') AS SELECT * FROM plain;
			CREATE MATERIALIZED VIEW published AS SELECT id FROM t; ALTER TABLE published DISABLE ROW LEVEL SECURITY;
			CREATE MATERIALIZED VIEW copied AS SELECT id FROM published; GRANT ALL ON SCHEMA ` + w.schema + " TO editor")
		w.admin("BEGIN; " + policy + "; ROLLBACK")
		w.check("SELECT id FROM direct", "[[1]]")
		finish := w.follow("SELECT id FROM direct", nil)
		if reply := w.sql("", protect); reply.Error != nil || !strings.Contains(fmt.Sprint(reply.Results), "enabled on "+w.schema+".jobs") {
			t.Fatalf("%s: %+v, %+v", protect, reply.Results, reply.Error)
		}
		finish("^(delete|reset) ")
		for name, want := range map[string]string{"direct": "[]", "jobs": "[]", "periodic": "[]", "published": "[[1]]", "copied": "[[1]]"} {
			w.check("SELECT id FROM "+name, want)
		}
		w.check("TAKE 1 FROM jobs", "forbidden")
		w.admin("INSERT INTO t VALUES (2, 'ann'); CREATE POLICY p ON direct USING (owner = current_user_id())")
		w.check("SELECT id FROM direct", "[[2]]")
	}
}
