package pgdialect

import (
	"fmt"
	"testing"

	"github.com/tidwall/gjson"
)

func TestReturningGeneratesValuesForEachRow(t *testing.T) {
	s := startTriggered(t)
	expect(t, s.conn, "CREATE TABLE g (id int PRIMARY KEY, n int); INSERT INTO g VALUES (1), (2), (3)", "[]")
	for _, call := range []string{"ulid()", "snowflake_id()", "uuid_v7()", "gen_random_uuid()", "'a' || ulid()"} {
		update := "UPDATE g SET n = 1 RETURNING " + call
		values := map[string]bool{}
		for _, v := range gjson.Parse(s.native(update, "results.0.rows.#.0")).Array() {
			values[v.Raw] = true
		}
		for _, sql := range []string{update, update + ", (SELECT 1)", "WITH u AS (" + update + ") TABLE u"} {
			results, err := s.conn.Exec(t.Context(), sql).ReadAll()
			must(t, err)
			for _, row := range results[0].Rows {
				values[fmt.Sprintf("%q", row[0])] = true
			}
		}
		if len(values) != 12 {
			t.Errorf("%s: got %d distinct values for 12 rows", call, len(values))
		}
	}
}
