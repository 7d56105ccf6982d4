package differential

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

var viewDialects = []string{"postgres", "kalam"}

// viewOracle compares incremental views with the results of their queries in PostgreSQL.
type viewOracle struct {
	*server
	postgres, kalam *pgtest.Conn
	views           []string // the queries of m0, m1, ...
}

func startViewOracle(t *testing.T) *viewOracle {
	v := &viewOracle{postgres: pgtest.Start(t).Connect(t), server: startShortServer(t, 1)}
	v.kalam = v.connect()
	v.postgres.MustExec("SET jit = off")
	return v
}

func (v *viewOracle) both(sql string) {
	v.postgres.MustExec(sql)
	v.kalam.MustExec(sql)
}

func (v *viewOracle) runIn(dialect, sql string) (err error) {
	if dialect == "kalam" {
		_, err = v.run(sql)
	} else {
		_, err = v.kalam.Exec(sql)
	}
	return err
}

func (v *viewOracle) define(dialect string, budget int, query string) error {
	err := v.runIn(dialect, fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (budget = %d) AS %s", len(v.views), budget, query))
	if err == nil {
		v.views = append(v.views, "/* "+dialect+" */ "+query)
	}
	return err
}

func (v *viewOracle) dropViews() {
	for i := range v.views {
		v.exec(fmt.Sprint("DROP MATERIALIZED VIEW m", i))
	}
	v.views = nil
}

func (v *viewOracle) compare() {
	for i, query := range v.views {
		got, want := sortedCells(v.kalam.MustExec(fmt.Sprint("SELECT * FROM m", i))), sortedCells(v.postgres.MustExec(query))
		if slices.CompareFunc(got, want, compareCells) != 0 {
			v.t.Errorf("%s\n got %.60q\nwant %.60q", query, got, want)
		}
	}
	if failed := v.exec("SELECT name, error FROM system.view_errors").rows; len(failed) > 0 {
		v.t.Errorf("rows have failed: %v", failed)
	}
}

func sortedCells(r pgtest.Result) [][]string {
	rows := make([][]string, len(r.Rows))
	for i, row := range r.Rows {
		for _, cell := range row {
			rows[i] = append(rows[i], *cmp.Or(cell, new(null)))
		}
	}
	slices.SortFunc(rows, compareCells)
	return rows
}

// compareCells compares 12 digits of numbers, because the digits of quotients differ.
func compareCells(a, b []string) int {
	return slices.CompareFunc(a, b, func(a, b string) int {
		x, errX := strconv.ParseFloat(a, 64)
		y, errY := strconv.ParseFloat(b, 64)
		if errX != nil || errY != nil {
			return strings.Compare(a, b)
		}
		if math.Abs(x-y) <= 1e-12*math.Abs(x) {
			return 0
		}
		return cmp.Compare(x, y)
	})
}

func (v *viewOracle) lastPlan() *flowplan.Node {
	t, err := v.engine.Materializer.Catalog().Table("default", fmt.Sprint("m", len(v.views)-1))
	v.must(err)
	var plan dataflow.Plan
	v.must(json.Unmarshal(t.Derived.Active.Plan, &plan))
	return plan.Root
}

func countNodes(n *flowplan.Node, counts func(*flowplan.Node) bool) (sum int) {
	for _, in := range n.Inputs {
		sum += countNodes(in, counts)
	}
	if counts(n) {
		sum++
	}
	return sum
}

func isKeyless(n *flowplan.Node) bool {
	return len(n.Inputs) == 2 && n.Op != flowplan.Union && len(n.Keys) == 0
}

func isSource(n *flowplan.Node) bool { return n.Op == flowplan.Source }
