package pgdialect

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// The statements with which ORMs change many rows grow with the number of those rows.
func TestBulkStatements(t *testing.T) {
	kalam, postgres := connect(t, startKalam(t)), connect(t, pgtest.Start(t).URL())
	each := func(format string, n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, i+1)
		}
		return b.String()
	}
	for _, parts := range [][]string{
		{"CREATE TABLE t (id int PRIMARY KEY, n int, s varchar(20), price numeric(8, 2), j jsonb)"},
		{"INSERT INTO t SELECT i, i, 'text ' || i FROM generate_series(1, 4000) i"},
		{"UPDATE t SET n = n + 1 WHERE id = ANY($1::int[])", "{0" + each(",%d", 3000) + "}"},
		{"UPDATE t SET n = (CASE " + each("WHEN (t.id = %d) THEN (t.n + %[1]d) ", 1000) + "ELSE NULL END)::integer, price = 1 WHERE id IN (0" + each(",%d", 1000) + ")"},
		{"BEGIN"},
		{"UPDATE t SET price = (CASE " + each("WHEN (id = %d) THEN %[1]d.005 ", 300) + "END)::numeric(8, 2), j = CASE id " +
			each("WHEN %d THEN '[%[1]d]'::jsonb ", 300) + "END WHERE id <= 301 RETURNING *"},
		{"TABLE t"},
		{"DELETE FROM t WHERE s = ANY($1::text[])", "{NULL" + each(",text %d", 3000) + "}"},
		{"COMMIT"},
		{"TABLE t"},
	} {
		want, err := respond(t.Context(), postgres, parts[0], parts[1:])
		must(t, err)
		if got, err := respond(t.Context(), kalam, parts[0], parts[1:]); got != want {
			t.Fatalf("%.80s\n got %.200s %v\nwant %.200s", parts[0], got, err, want)
		}
	}
}
