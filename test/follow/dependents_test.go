package follow

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// dependent is a view, queue or policy in Kalam. It uses only the kept columns.
type dependent struct {
	create string // %s stands for query
	query  string // gives the expected rows in the source
	read   string // gives the rows in Kalam
	keeps  bool   // it also keeps the rows that have left the query's result
}

var dependents = []dependent{
	{
		create: "CREATE VIEW small_orders AS %s", read: "SELECT * FROM small_orders",
		query: "SELECT id, owner, n + 1 AS m FROM orders WHERE n < 700",
	},
	{
		create: "CREATE VIEW member_events AS %s", read: "SELECT * FROM member_events",
		query: "SELECT e.id, m.id AS member FROM events e JOIN members m ON m.owner = e.owner WHERE m.n < 200",
	},
	{
		create: "CREATE MATERIALIZED VIEW order_totals AS %s", read: "SELECT * FROM order_totals",
		query: "SELECT owner, count(*) AS orders, sum(n) AS total, max(id) AS newest FROM orders GROUP BY owner",
	},
	{
		create: "CREATE MATERIALIZED VIEW large_totals AS %s", read: "SELECT * FROM large_totals",
		query: "SELECT owner, count(*) AS size, sum(n) AS total FROM large GROUP BY owner",
	},
	{
		create: "CREATE QUEUE jobs AS %s", read: "SELECT id FROM jobs", keeps: true,
		query: "SELECT id FROM orders WHERE n < 500",
	},
	{
		create: "CREATE POLICY few ON members FOR SELECT TO ann USING (n < 300)", read: "SET ROLE ann; SELECT id, n FROM members",
		query: "SELECT id, n FROM members WHERE n < 300",
	},
	{
		create: "CREATE POLICY own ON orders FOR SELECT TO ann USING (owner IN (SELECT owner FROM members WHERE n < 200))",
		read:   "SET ROLE ann; SELECT id, owner FROM orders",
		query:  "SELECT id, owner FROM orders WHERE owner IN (SELECT owner FROM members WHERE n < 200)",
	},
}

func (r *rig) createDependents() {
	statements := []string{"CREATE USER ann", "GRANT SELECT ON orders TO ann", "GRANT SELECT ON members TO ann"}
	for _, d := range dependents {
		statements = append(statements, strings.Replace(d.create, "%s", d.query, 1))
	}
	for _, sql := range statements {
		_, err := r.ask(sql)
		r.must(err)
	}
}

// checkDependents waits for each dependent, because a materialized view may be rebuilt after its
// table has caught up.
func (r *rig) checkDependents() {
	deadline := time.Now().Add(patience / 3)
	for _, d := range dependents {
		want := r.control.query(d.query)
		r.must(r.control.err)
		problem := r.compareDependent(d, want)
		for problem != "" && time.Now().Before(deadline) {
			time.Sleep(pollInterval)
			problem = r.compareDependent(d, want)
		}
		if problem != "" {
			r.t.Errorf("%s: %s", d.read, problem)
		}
	}
}

func (r *rig) compareDependent(d dependent, want result) string {
	got, err := r.ask(d.read)
	if err != nil {
		return err.Error()
	}
	has, expected := got.lines(want.columns), want.lines(want.columns)
	if !d.keeps {
		return difference(has, expected)
	}
	slices.Sort(expected)
	if lacking := missing(has, slices.Compact(expected)); len(lacking) > 0 {
		return fmt.Sprintf("%d rows have no job, such as %s", len(lacking), lacking[0])
	}
	return ""
}
