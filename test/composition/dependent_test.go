package composition

import (
	"encoding/json"
	"fmt"
	"net/url"

	"kalamlog.dev/kalam/api/wire"
)

// dependent is a definition that uses the expression $e, which multiplies the column n of $t.
//
// The table has rows with the values 1 and 5 before the change, and gets one with the probe after it.
type dependent struct {
	name   string
	kinds  string // the types of table that can have it; empty for all
	column string // a further column of the table
	sql    string
	create func(*trial) error // in place of sql
	verify func(*trial) error
}

const mutable = "shared user"

var dependents = []dependent{
	{
		name: "check", sql: "ALTER TABLE $t ADD CONSTRAINT k CHECK ($e <> 42)",
		verify: func(x *trial) error { return x.expectState("23514", x.insert(90, 42/x.factor())) },
	},
	{
		name: "default", sql: "ALTER TABLE $t ALTER n SET DEFAULT $default",
		verify: func(x *trial) error {
			return x.expectRows(x.factor()*10, "INSERT INTO $t ($userid, code) VALUES ($ann91, 91) RETURNING $n::float8")
		},
	},
	{
		name: "generated column", column: ", g double precision GENERATED ALWAYS AS ($e) STORED",
		verify: func(x *trial) error {
			if x.calls && !x.kind.isIn(mutable) { // the rows of the other types never change
				return x.expectRows(x.product(), "SELECT g FROM $t WHERE id = 3")
			}
			return x.expectRows(x.sum(), "SELECT sum(g) FROM $t WHERE id < 9")
		},
	},
	{
		name: "index", kinds: "shared user events", sql: "CREATE INDEX i ON $t (($e)) WHERE n > 0",
		verify: func(x *trial) error {
			return x.expectRows(2, fmt.Sprintf("SELECT id FROM $t WHERE $e = %v AND $n > 0", 5*x.factor()))
		},
	},
	{
		name: "unique index", kinds: "shared user events", sql: "CREATE UNIQUE INDEX once ON $t (($e))",
		verify: func(x *trial) error { return x.expectState("23505", x.insert(92, 5)) },
	},
	{
		name: "policy", sql: "CREATE POLICY p ON $t TO ann USING ($e <> 10 AND $e <> 3)",
		verify: func(x *trial) error {
			hidden := 2.0 // the ID of the row with 5, or with 1 if the factor is 3
			if x.calls {
				hidden = 1
			}
			return x.expectRows(6-hidden, "EXECUTE AS USER 'ann' (SELECT sum(id) FROM $t WHERE id < 9)")
		},
	},
	{
		name: "policy with subquery", kinds: "shared user events",
		sql: `CREATE TABLE $s.guarded (id int PRIMARY KEY); INSERT INTO $s.guarded VALUES (1), (2), (3); GRANT SELECT ON $s.guarded TO ann;
			CREATE POLICY q ON $s.guarded USING (id IN (SELECT t.id FROM $t WHERE $e > 100))`,
		verify: func(x *trial) error { return x.expectRows(3, "EXECUTE AS USER 'ann' (SELECT sum(id) FROM $s.guarded)") },
	},
	{
		name: "view",
		sql: `CREATE VIEW $s.v AS SELECT id, n, $e AS e FROM $t; GRANT SELECT ON $s.v TO ann;
			CREATE VIEW $s.above AS WITH few AS (SELECT id, n, e FROM $s.v WHERE id < 9) SELECT sum(e) + max(n + 1) AS total FROM few`,
		verify: func(x *trial) error {
			if err := x.expectRows(x.product(), "EXECUTE AS USER 'ann' (SELECT e::float8 FROM $s.v WHERE id = 3)"); err != nil {
				return err
			}
			return x.expectRows(x.sum()+x.value()+1, "SELECT total::float8 FROM $s.above")
		},
	},
	{
		name: "materialized view",
		create: func(x *trial) error {
			_, err := x.run(x.inlining(), "CREATE MATERIALIZED VIEW $s.totals AS SELECT $usercode % 1 AS bucket, sum($e) AS total FROM $t WHERE id < 9 GROUP BY $usercode % 1")
			return err
		},
		verify: func(x *trial) error { return x.expectRows(x.sum(), "SELECT total::float8 FROM $s.totals") },
	},
	{
		name: "queue", sql: "CREATE QUEUE $s.jobs AS SELECT id, n * 2 AS e FROM $t WHERE id < 9",
		verify: func(x *trial) error { return x.expectRows(2*(6+x.value()), "SELECT sum(e)::float8 FROM $s.jobs") },
	},
	{
		name: "trigger",
		sql: `CREATE TABLE $s.fired (id int PRIMARY KEY);
			CREATE FUNCTION $s.note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO $s.fired VALUES (NEW.id); RETURN NEW; END';
			CREATE TRIGGER g AFTER INSERT ON $t FOR EACH ROW WHEN ($new > 100) EXECUTE FUNCTION $s.note()`,
		verify: func(x *trial) error { return x.expectRows(3, "SELECT sum(id) FROM $s.fired") },
	},
	{
		name:   "routine",
		sql:    "CREATE FUNCTION $s.total(below int) RETURNS double precision RETURN (SELECT sum($e) FROM $t WHERE id < below)",
		verify: func(x *trial) error { return x.expectRows(x.sum(), "SELECT $s.total(9)") },
	},
	{name: "named live query", create: subscribe, verify: resume},
}

// inlining returns the dialect of a table or a standing query. Only PostgreSQL's lets these call functions.
func (x *trial) inlining() string {
	if x.calls {
		return "postgres"
	}
	return x.dialect.defines
}

func subscribe(x *trial) error {
	_, err := x.poll(url.Values{"sql": {x.expand("SELECT id, n, $e AS e FROM $t WHERE id = 3 AND n > 0")}, "dialect": {x.inlining()}})
	return err
}

// resume expects the probe among the events, with or without a reset. The columns keep their names.
func resume(x *trial) error {
	events, err := x.poll(url.Values{})
	for _, event := range events {
		var row struct{ N, E json.RawMessage }
		if json.Unmarshal(rowOf(event), &row) == nil && row.N != nil {
			return compare(row.E, x.product())
		}
	}
	return wrong(err, "the resumed query lacks the new row: %s", events)
}

// rowOf returns the row of an event, or nil.
func rowOf(event wire.LiveEvent) json.RawMessage {
	var data struct{ Row json.RawMessage }
	_ = json.Unmarshal(event.Data, &data) // some events have no object
	return data.Row
}
