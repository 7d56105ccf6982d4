package pgdialect

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

func TestFunctionsInDefinitionsOverHTTP(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, ctx := startProcess(t), t.Context()
	client, c := process.Client{URL: s.URL}, connect(t, urlOf(s))
	must(t, c.Exec(ctx, `CREATE SEQUENCE ids;
		CREATE FUNCTION next_id() RETURNS int LANGUAGE plpgsql AS $$DECLARE n int := nextval('ids'); BEGIN RETURN n + n; END$$;
		CREATE FUNCTION kind(s text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN s := lower(s); RETURN split_part(s, '-', 1); END$$;
		CREATE FUNCTION loud(s text) RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN upper(s); END';
		CREATE TABLE t (id int PRIMARY KEY DEFAULT next_id(), s text, n int DEFAULT next_id())`).Close())
	post := func(rows string, header http.Header) error {
		return client.Call(ctx, "POST", "/v1/tables/default/t/rows?mode=upsert", "application/json", strings.NewReader(rows), header, nil)
	}
	for range 2 {
		must(t, post(`[{"s": "A-1"}, {"s": "b-1", "n": null}, {"id": 1, "n": 1}]`, http.Header{"Idempotency-Key": {"k"}}))
	}
	wantRefusal(t, post(`{"id": 1}`, http.Header{"If-Match": {"*"}}), "400 unsupported")
	must(t, c.Exec(ctx, `DO $$BEGIN ASSERT string_agg(concat(id, ':', n), ' ' ORDER BY id) = '1:1 2:4 6:' FROM t; END$$`).Close())

	_, err := client.SQL(ctx, "CREATE INDEX ON t (kind(s)); SELECT loud(s) FROM t ORDER BY id LIMIT 1")
	must(t, err)
	_, err = client.SQL(ctx, "SELECT next_id() FROM t LIMIT 1")
	wantRefusal(t, err, "400 unsupported")

	const explain = "EXPLAIN SELECT * FROM t WHERE kind(s) = 'a'"
	native, err := client.SQL(ctx, explain)
	must(t, err)
	translated, err := c.Exec(ctx, explain).ReadAll()
	must(t, err)
	for _, rows := range []any{native[0].Rows, translated[0].Rows} {
		if plan := fmt.Sprintf("%s", rows); !strings.Contains(plan, "t_kind_idx") {
			t.Error(plan)
		}
	}
}
