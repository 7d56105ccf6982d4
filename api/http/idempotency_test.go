package http

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// The retry matches no rows or is rejected, so it does not identify the Raft group that stores its
// idempotency key.
func TestRepetitionFindsItsKeyInEveryGroup(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 3)
	for i := range 3 {
		table := fmt.Sprint("t", i)
		s.sql("CREATE TABLE " + table + " (id INT PRIMARY KEY, n INT); INSERT INTO " + table + " VALUES (1, 7), (2, 7)")
		body := `{"sql": "DELETE FROM ` + table + ` WHERE n = 7"}`
		for _, then := range []string{"SELECT 1", "ALTER TABLE " + table + " DROP COLUMN n", "SELECT 1"} {
			a := s.do(http.MethodPost, "/v1/sql", strings.NewReader(body), "Idempotency-Key", table)
			if !strings.Contains(string(a.body), `"row_count":2`) {
				t.Errorf("%s, before %s: %s", table, then, a.body)
			}
			s.sql(then)
		}
	}
}

// The first request changes no row. The retry matches one, in any Raft group, and must not change
// it.
func TestWriteOfNoRowsIsNotAppliedWhenRepeated(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 3)
	for i := range 3 {
		s.sql(fmt.Sprintf("CREATE TABLE t%d (id INT PRIMARY KEY, n INT)", i))
	}
	for i := range 3 {
		names := strings.NewReplacer("@other", fmt.Sprint("t", (i+1)%3), "@", fmt.Sprint("t", i))
		for j, sql := range []string{
			"DELETE FROM @ WHERE n > 100",
			"DELETE FROM @ WHERE id = 5",
			"DELETE FROM @ WHERE id IN (SELECT id FROM @) RETURNING id",
			"UPDATE @ SET n = n + 1 WHERE n > 100",
			"UPDATE @ SET id = id + 1",
			"UPDATE @ SET n = 0 FROM @ AS o WHERE o.id = @.id",
			"TRUNCATE @",
			"INSERT INTO @ SELECT id + 1, n FROM @",
			"INSERT INTO @ SELECT id, 0 FROM @ ON CONFLICT (id) DO UPDATE SET n = 0",
			"MERGE INTO @ USING (SELECT 5 AS id) AS o ON @.id = o.id WHEN MATCHED THEN DELETE",
			"EXECUTE AS USER 'root' (DELETE FROM @ WHERE n > 100)",
			"BEGIN; DELETE FROM @ WHERE n > 100; COMMIT",
			"BEGIN; DELETE FROM @ WHERE n > 100; DELETE FROM @other WHERE n > 100; COMMIT",
			"BEGIN; DELETE FROM @other WHERE n > 100; DELETE FROM @ WHERE n > 100; COMMIT",
			"BEGIN; DELETE FROM @ WHERE n > 100; DELETE FROM @other WHERE id = 5; COMMIT",
		} {
			sql = names.Replace(sql)
			send := func() answer {
				return s.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql": "`+sql+`"}`), "Idempotency-Key", fmt.Sprint(i, "/", j))
			}
			first := send()
			s.sql(names.Replace("INSERT INTO @ VALUES (5, 500)"))
			second := send()
			if first.status != http.StatusOK || second.status != http.StatusOK || second.header.Get("Idempotency-Replayed") == "" ||
				strings.Contains(string(second.body), `"row_count":1`) {
				t.Errorf("%s: %s, then %s", sql, first.body, second.body)
			}
			if left := s.sql(names.Replace("DELETE FROM @ RETURNING id, n")).Results[0].Rows; fmt.Sprintf("%s", left) != "[[5 500]]" {
				t.Errorf("%s: the table has %s", sql, left)
			}
		}
	}
}

// No trigger fires for the first request, so it reaches no table.
func TestViewWriteOfNoRowsIsNotAppliedWhenRepeated(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 2)
	s.sql(`CREATE TABLE first (id INT PRIMARY KEY); CREATE TABLE t (id INT PRIMARY KEY); CREATE VIEW v AS SELECT id FROM t;
		CREATE FUNCTION clear() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN DELETE FROM t; RETURN OLD; END $$;
		CREATE TRIGGER clear INSTEAD OF INSERT OR UPDATE OR DELETE ON v FOR EACH ROW EXECUTE FUNCTION clear()`)
	for i, sql := range []string{"DELETE FROM v", "UPDATE v SET id = 2", "INSERT INTO v SELECT id FROM t"} {
		send := func() answer {
			return s.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql": "`+sql+`"}`), "Idempotency-Key", strconv.Itoa(i))
		}
		first := send()
		s.sql("INSERT INTO t VALUES (5)")
		second := send()
		if left := s.sql("DELETE FROM t RETURNING id").Results[0].Rows; first.status != http.StatusOK || len(left) != 1 {
			t.Errorf("%s: %s, then %s; the table has %s", sql, first.body, second.body, left)
		}
	}
}

// The routine writes nothing at first. Its repetition must not see the row of the write after it.
func TestRoutineWithoutEffectIsNotRepeatedAfterLaterWrites(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 2)
	const body = `$$ BEGIN IF EXISTS (SELECT 1 FROM t) THEN DELETE FROM t; END IF; END $$`
	s.sql(`CREATE TABLE first (id INT PRIMARY KEY); CREATE TABLE t (id INT PRIMARY KEY);
		CREATE FUNCTION f() RETURNS void LANGUAGE plpgsql AS ` + body + `; CREATE PROCEDURE p() LANGUAGE plpgsql AS ` + body)
	for i, sql := range []string{"DO " + body, "CALL p()", "SELECT f()"} {
		writes := fmt.Sprintf(`{"writes": [{"type": "sql", "idempotency_key": "a%d", "body": {"sql": %q}},
			{"type": "rows", "idempotency_key": "b%[1]d", "table": "t", "body": [{"id": 1}]}]}`, i, sql)
		first := s.do(http.MethodPost, "/v1/writes", strings.NewReader(writes))
		second := s.do(http.MethodPost, "/v1/writes", strings.NewReader(writes))
		if left := s.sql("DELETE FROM t RETURNING id").Results[0].Rows; len(left) != 1 {
			t.Errorf("%s: %s, then %s; the table has %s", sql, first.body, second.body, left)
		}
	}
}
