package subscribe

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/event"
)

// resultModel is a live result with a second, simple evaluation: of all rows that match, at once.
type resultModel struct {
	sql     string
	filter  *expr.Program
	ordered bool
	rows    func([]datum.Row) []string // as JSON
}

// term is an expression as SQL, and what it is of some rows: of one, or of those of a group.
type term struct {
	sql string
	of  func([]datum.Row) datum.Value
}

func columnTerm(name string, column int) term {
	return term{name, func(rows []datum.Row) datum.Value { return rows[0].Column(column) }}
}

// The columns of the model's table, (id BIGINT, a BIGINT, b TEXT, c DOUBLE).
const (
	modelID = iota
	modelA
	modelB
	modelC
)

// values returns a column of the rows without its NULLs.
func values(rows []datum.Row, column int) []datum.Value {
	var out []datum.Value
	for _, r := range rows {
		if v := r.Column(column); !v.IsNull() {
			out = append(out, v)
		}
	}
	return out
}

func modelInt(n int) datum.Value { return datum.IntOf(datum.BigInt, int64(n)) }

// modelAggregates are the aggregates that the model knows.
func modelAggregates() []term {
	sum := func(rows []datum.Row) (total int64) {
		for _, v := range values(rows, modelA) {
			total += v.Int()
		}
		return total
	}
	orNone := func(column int, fn func([]datum.Row) datum.Value) func([]datum.Row) datum.Value {
		return func(rows []datum.Row) datum.Value {
			if len(values(rows, column)) == 0 {
				return datum.Value{}
			}
			return fn(rows)
		}
	}
	return []term{
		{"count(*)", func(rows []datum.Row) datum.Value { return modelInt(len(rows)) }},
		{"count(b)", func(rows []datum.Row) datum.Value { return modelInt(len(values(rows, modelB))) }},
		{"sum(a)", orNone(modelA, func(rows []datum.Row) datum.Value { return modelInt(int(sum(rows))) })},
		{"avg(a)", orNone(modelA, func(rows []datum.Row) datum.Value {
			return datum.FloatOf(datum.Double, float64(sum(rows))/float64(len(values(rows, modelA))))
		})},
		{"sum(c)", orNone(modelC, func(rows []datum.Row) datum.Value {
			total := 0.0
			for _, v := range values(rows, modelC) {
				total += v.Float()
			}
			return datum.FloatOf(datum.Double, total)
		})},
		{"min(c)", orNone(modelC, func(rows []datum.Row) datum.Value { return slices.MinFunc(values(rows, modelC), datum.Compare) })},
		{"max(b)", orNone(modelB, func(rows []datum.Row) datum.Value { return slices.MaxFunc(values(rows, modelB), datum.Compare) })},
		{"max(id) - min(id)", func(rows []datum.Row) datum.Value {
			ids := values(rows, modelID)
			if len(ids) == 0 {
				return datum.Value{}
			}
			return modelInt(int(slices.MaxFunc(ids, datum.Compare).Int() - slices.MinFunc(ids, datum.Compare).Int()))
		}},
		{"count(DISTINCT a)", func(rows []datum.Row) datum.Value {
			all := values(rows, modelA)
			slices.SortFunc(all, datum.Compare)
			return modelInt(len(slices.CompactFunc(all, func(a, b datum.Value) bool { return a.Int() == b.Int() })))
		}},
		{"count(*) FILTER (WHERE a > 4)", func(rows []datum.Row) datum.Value {
			return modelInt(len(slices.DeleteFunc(values(rows, modelA), func(v datum.Value) bool { return v.Int() <= 4 })))
		}},
	}
}

// randomResult makes a query with aggregates, with an order, or with both.
func randomResult(t testing.TB, rnd *rand.Rand, table *catalog.Table) resultModel {
	t.Helper()
	where := randomCondition(rnd, 2)
	node, err := parse.Expr(where)
	if err != nil {
		t.Fatal(err)
	}
	filter, err := expr.CompileFilter(node, table.Schema().Fields())
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	m := resultModel{filter: filter, ordered: rnd.IntN(2) == 0}
	columns := []term{columnTerm("a", modelA), columnTerm("b", modelB), columnTerm("c", modelC)}
	rnd.Shuffle(len(columns), func(i, j int) { columns[i], columns[j] = columns[j], columns[i] })
	group := eachRow
	items, unique, tail := columns[:rnd.IntN(3)], []term{columnTerm("id", modelID)}, ""
	if grouped := !m.ordered || rnd.IntN(2) == 0; grouped {
		keys := columns[:rnd.IntN(3)]
		calls := modelAggregates()
		rnd.Shuffle(len(calls), func(i, j int) { calls[i], calls[j] = calls[j], calls[i] })
		items, unique = slices.Concat(keys, calls[:1+rnd.IntN(4)]), keys
		tail = groupBy(keys)
		group = func(rows []datum.Row) [][]datum.Row { return groupRows(rows, keys) }
		if rnd.IntN(3) == 0 {
			least := rnd.IntN(4)
			tail += " HAVING count(*) >= " + strconv.Itoa(least)
			all := group
			group = func(rows []datum.Row) [][]datum.Row {
				return slices.DeleteFunc(all(rows), func(g []datum.Row) bool { return len(g) < least })
			}
		}
	} else {
		items = append(items, unique...)
	}
	var order []modelOrder
	limit, offset := 1<<30, 0
	if m.ordered {
		order = randomOrder(rnd, slices.Concat(items[:1], unique))
		limit, offset = rnd.IntN(12), rnd.IntN(4)
		tail += orderBy(order) + fmt.Sprintf(" LIMIT %d OFFSET %d", limit, offset)
	}
	var list []string
	for i, item := range items {
		list = append(list, fmt.Sprintf("%s AS x%d", item.sql, i))
	}
	m.sql = "SELECT " + strings.Join(list, ", ") + " FROM t WHERE " + where + tail
	m.rows = func(rows []datum.Row) []string {
		groups := group(rows)
		slices.SortFunc(groups, func(a, b []datum.Row) int { return compareGroups(order, a, b) })
		groups = groups[min(offset, len(groups)):]
		groups = groups[:min(limit, len(groups))]
		var out []string
		for _, g := range groups {
			var members []string
			for i, item := range items {
				members = append(members, fmt.Sprintf(`"x%d":%s`, i, datum.AppendJSON(nil, item.of(g))))
			}
			out = append(out, "{"+strings.Join(members, ",")+"}")
		}
		if !m.ordered {
			slices.Sort(out)
		}
		return out
	}
	return m
}

func groupBy(keys []term) string {
	if len(keys) == 0 {
		return ""
	}
	var names []string
	for _, k := range keys {
		names = append(names, k.sql)
	}
	return " GROUP BY " + strings.Join(names, ", ")
}

// groupRows puts rows that have equal keys together. Without keys all are one group, even if there
// are none.
func groupRows(rows []datum.Row, keys []term) [][]datum.Row {
	if len(keys) == 0 {
		return [][]datum.Row{rows}
	}
	groups := map[string][]datum.Row{}
	for _, r := range rows {
		var id []byte
		for _, k := range keys {
			id = append(datum.AppendJSON(id, k.of([]datum.Row{r})), ' ')
		}
		groups[string(id)] = append(groups[string(id)], r)
	}
	var out [][]datum.Row
	for _, g := range groups {
		out = append(out, g)
	}
	return out
}

func eachRow(rows []datum.Row) [][]datum.Row {
	var out [][]datum.Row
	for _, r := range rows {
		out = append(out, []datum.Row{r})
	}
	return out
}

type modelOrder struct {
	term
	desc, nullsFirst bool
}

func randomOrder(rnd *rand.Rand, by []term) []modelOrder {
	var out []modelOrder
	for _, t := range by {
		out = append(out, modelOrder{t, rnd.IntN(2) == 0, rnd.IntN(3) == 0})
	}
	return out
}

func orderBy(order []modelOrder) string {
	var parts []string
	for _, o := range order {
		part := o.sql
		if o.desc {
			part += " DESC"
		}
		if o.nullsFirst {
			part += " NULLS FIRST"
		}
		parts = append(parts, part)
	}
	return " ORDER BY " + strings.Join(parts, ", ")
}

func compareGroups(order []modelOrder, a, b []datum.Row) int {
	for _, o := range order {
		x, y := o.of(a), o.of(b)
		var c int
		switch {
		case x.IsNull() && y.IsNull():
		case x.IsNull() != y.IsNull():
			c = 1
			if x.IsNull() == o.nullsFirst {
				c = -1
			}
		case o.desc:
			c = datum.Compare(y, x)
		default:
			c = datum.Compare(x, y)
		}
		if c != 0 {
			return c
		}
	}
	return 0
}

// at evaluates m over the rows that the log says there were at cursor.
func (m resultModel) at(t testing.TB, c *changes, cursor log.Position) []string {
	t.Helper()
	var rows []datum.Row
	for _, row := range c.rowsAt(t, cursor) {
		if ok, err := m.filter.Match(row); err != nil {
			t.Fatal(err)
		} else if ok {
			rows = append(rows, row)
		}
	}
	return m.rows(rows)
}

// heldResult is the result that a client has. It applies events when the position after them comes.
// An event that does not fit the result is an error.
type heldResult struct {
	ordered bool
	rows    []string
	due     []received
	cursor  log.Position
	started bool
}

func (f *heldResult) apply(e received) error {
	switch e.Type {
	case event.Failed:
		return fmt.Errorf("failed: %s", e.Data)
	case event.Reset, event.InitialRow, event.Inserted, event.Updated, event.Deleted:
		if !e.Cursor.IsZero() {
			return fmt.Errorf("%s has a cursor of its own, %s", e.Type, e.Cursor)
		}
		f.due = append(f.due, e)
	case event.Ready, event.Progress:
		for _, d := range f.due {
			if err := f.change(d); err != nil {
				return err
			}
		}
		if f.cursor.Covers(e.Cursor) && f.cursor.String() != e.Cursor.String() {
			return fmt.Errorf("cursor went back from %s to %s", f.cursor, e.Cursor)
		}
		f.due, f.cursor, f.started = nil, e.Cursor, true
	default:
	}
	return nil
}

func (f *heldResult) change(e received) error {
	if e.Type == event.Reset {
		f.rows = nil
		return nil
	}
	var p struct {
		Row, Old, New json.RawMessage
		OldIndex      *int `json:"old_index"`
		Index         *int
	}
	if err := json.Unmarshal([]byte(e.Data), &p); err != nil {
		return err
	}
	if f.ordered != (p.Index != nil) {
		return fmt.Errorf("index of %s", e.Data)
	}
	gone, come := "", string(p.Row)
	switch e.Type {
	case event.Deleted:
		gone, come, p.OldIndex = come, "", p.Index
	case event.Updated:
		gone, come = string(p.Old), string(p.New)
	default:
	}
	if gone == come && *p.Index == *p.OldIndex {
		return fmt.Errorf("nothing changes: %s", e.Data)
	}
	if gone != "" {
		from := slices.Index(f.rows, gone)
		if p.OldIndex != nil {
			from = *p.OldIndex
		}
		if from < 0 || from >= len(f.rows) || f.rows[from] != gone {
			return fmt.Errorf("%s does not fit %v", e.Data, f.rows)
		}
		f.rows = slices.Delete(f.rows, from, from+1)
	}
	if come != "" {
		to := len(f.rows)
		if p.Index != nil {
			to = *p.Index
		}
		if to > len(f.rows) {
			return fmt.Errorf("%s does not fit %v", e.Data, f.rows)
		}
		f.rows = slices.Insert(f.rows, to, come)
	}
	return nil
}

// held returns the rows, in a fixed order.
func (f *heldResult) held() []string {
	rows := slices.Clone(f.rows)
	if !f.ordered {
		slices.Sort(rows)
	}
	return rows
}

// resultClient is one subscriber of a result over several connections.
type resultClient struct {
	model   resultModel
	held    heldResult
	checked []resultCheck
	resets  int
	err     error
}

// resultCheck is what a client had at a cursor.
type resultCheck struct {
	cursor log.Position
	rows   []string
}

// connect runs one connection. It applies `limit` events, or all until done.
func (c *resultClient) connect(ctx context.Context, r *rig, limit int, done func(log.Position) bool) error {
	q := Request{SQL: c.model.sql, Snapshot: true}
	c.held.due = nil // what was not closed by a position is void
	if c.held.started {
		from := c.held.cursor
		q.From = &from
	}
	s, err := r.registry.Subscribe(ctx, q)
	if err != nil {
		return err
	}
	defer s.Close()
	for ready := false; ; {
		events, err := s.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range copyEvents(events) {
			if err := c.held.apply(e); err != nil {
				return fmt.Errorf("%s at %s: %w", e.Type, c.held.cursor, err)
			}
			switch e.Type {
			case event.Reset:
				c.resets++
			case event.Ready, event.Progress:
				ready = true
				c.checked = append(c.checked, resultCheck{c.held.cursor, c.held.held()})
			default:
			}
			if limit--; limit < 0 && ready {
				return nil
			}
		}
		if done != nil && ready && done(c.held.cursor) {
			return nil
		}
	}
}

func (c *resultClient) run(ctx context.Context, r *rig, rnd *rand.Rand) {
	for {
		err := c.connect(ctx, r, rnd.IntN(100), nil)
		switch {
		case err == nil:
		case ctx.Err() != nil, problem.Is(err, problem.ShuttingDown):
			return
		default:
			c.err = err
			return
		}
	}
}

// TestResultModel runs subscribers of random results against random writers. They disconnect at
// random moments and resume, and the node restarts in between. At every position a subscriber must
// have what a plain evaluation of the rows at that position gives.
func TestResultModel(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	rnd := seed.Rand(t)
	r := newStoringRig(t, Options{Progress: 5 * time.Millisecond, BufferBytes: 2000, StoreInterval: 10 * time.Millisecond})
	table := r.create("t", catalog.Shared, 3, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	ctx := testContext(t)
	var clients []*resultClient
	for range 10 {
		m := randomResult(t, rnd, table)
		for range 2 { // these share a result
			clients = append(clients, &resultClient{model: m, held: heldResult{ordered: m.ordered}})
		}
	}
	runRounds(t, r, table, rnd, rounds{writers: 2, keys: 80, changes: 1000}, clients)
	end := r.log.Position()
	for _, c := range clients {
		if c.err == nil {
			c.err = c.connect(ctx, r, 1<<30, func(p log.Position) bool { return p.Covers(end) })
		}
	}
	history := readChanges(t, r, table)
	total := 0
	for _, c := range clients {
		c.check(t, history)
		total += len(c.checked)
	}
	t.Logf("%d changes, %d comparisons", len(history.all), total)
}

// maxChecks is about how many of the results that a subscriber held are compared.
const maxChecks = 80

func (c *resultClient) check(t testing.TB, history *changes) {
	t.Helper()
	if c.err != nil || c.resets > 0 {
		t.Errorf("%s: %d resets, %v", c.model.sql, c.resets, c.err)
		return
	}
	for i, held := range c.checked {
		if skip := len(c.checked)/maxChecks + 1; i%skip != 0 && i != len(c.checked)-1 {
			continue
		}
		if want := c.model.at(t, history, held.cursor); !slices.Equal(held.rows, want) {
			t.Errorf("%s at %s: held\n%s\nwant\n%s", c.model.sql, held.cursor, strings.Join(held.rows, "\n"), strings.Join(want, "\n"))
			return
		}
	}
}
