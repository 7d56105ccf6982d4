package write

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/write/quotient"
)

// merger runs MERGE. A query joins the source with the table, and returns for each row which action
// applies and the values for it. One batch has all changes. It is only applied if the rows still
// have the versions that the query has read. Otherwise the statement begins again, as other writes
// that search for rows do.
type merger struct {
	*statement
	parse.Merge
	merging
	table   *catalog.Table
	schema  *row.Schema
	drafter *drafting.Drafter
	row     []datum.Value
	set     []bool
	batch   *proposal
	bytes   int
	seen    map[string]bool
	refused error
	mover   *mover // nil if the rows keep their keys

	update, remove policy.Bound // which rows the caller may change
}

// merging is the query of a MERGE, with the meaning of its columns.
type merging struct {
	composed  *composed
	places    [][]int // indexes of the columns that each action sets
	first     []int   // index at which the values of each action begin in those of all actions
	quotients quotient.Columns
	moves     bool // an action sets a column of the key
	triggered bool // it is for a statement that fires triggers
}

// Merge runs MERGE atomically. p is the same statement, or nil.
func (e *Engine) Merge(ctx context.Context, st call.Statement, terms Terms, p *Prepared, merge parse.Merge, out result.Sink) error {
	return e.runSearching(ctx, st, terms, p, out, func(s *statement) error { return s.conclude(ctx, nil, s.merge(ctx, merge)) })
}

func (s *statement) merge(ctx context.Context, st parse.Merge) error {
	t, err := s.keyedTable(st.Table, st, "MERGE")
	if err == nil {
		err = cmp.Or(checkLeaseFree(t, s.Text), s.arm(t, eventsOf(st), setsOf(st)))
	}
	if err != nil {
		return err
	}
	return s.repeat(ctx, t, func(ctx context.Context) error {
		n := len(t.Schema().Columns)
		m := &merger{
			statement: s, Merge: st, table: t, schema: t.Schema(), drafter: s.newDrafter(t),
			row: make([]datum.Value, n), set: make([]bool, n),
		}
		m.reset()
		return m.run(ctx)
	})
}

// maxMergeActions is the largest number of WHENs in a MERGE. The work grows quickly with their
// number, because DuckDB evaluates each of them for each value of the others.
const maxMergeActions = 100

// prepare sets m.merging, unless an earlier execution has left one.
func (m *merger) prepare() error {
	// The query depends on which parameters are documents; see isDocument.
	keeps := m.kept.keeps() && !slices.ContainsFunc(m.Params, func(v datum.Value) bool {
		_, ok := v.Document()
		return ok
	})
	m.triggered = m.fires != nil
	if last := m.kept.merging.Load(); keeps && last != nil && last.triggered == m.triggered {
		m.merging = *last
		return nil
	}
	if err := m.resolveActions(); err != nil {
		return err
	}
	if m.composed = m.finder(); keeps {
		m.kept.merging.Store(new(m.merging))
	}
	return nil
}

// resolveActions finds the columns and values of the actions.
func (m *merger) resolveActions() error {
	if len(m.Actions) > maxMergeActions {
		return problem.New(problem.Unsupported, "a MERGE has at most %d WHENs", maxMergeActions).At(m.Actions[maxMergeActions].Position)
	}
	for _, a := range m.Actions {
		places, err := m.resolve(a)
		if err != nil {
			return err
		}
		for i, place := range places {
			if err := drafting.CheckAssignable(&m.schema.Columns[place]); err != nil && !a.Sets[i].Value.Empty() {
				return call.At(err, a.Position)
			}
		}
		m.places = append(m.places, places)
	}
	m.first = make([]int, len(m.Actions)+1)
	for i, a := range m.Actions {
		m.first[i+1] = m.first[i]
		for _, set := range a.Sets {
			if !set.Value.Empty() {
				m.first[i+1]++
			}
		}
	}
	return nil
}

func (m *merger) run(ctx context.Context) error {
	err := m.prepare()
	if err != nil {
		return err
	}
	if m.moves {
		m.mover = newMover(m.statement, m.table)
	}
	if m.update, err = m.policies().For(ctx, m.Caller, m.table, identity.Update, m.Now); err != nil {
		return err
	}
	if m.remove, err = m.policies().For(ctx, m.Caller, m.table, identity.Delete, m.Now); err != nil {
		return err
	}
	if err := m.query(ctx, m.composed, m); m.refused == nil && err != nil {
		return err
	}
	if m.refused != nil {
		return m.refused
	}
	if len(m.schema.Key) > 0 { // hidden rows affect the order of the join, and must not affect that of changes
		slices.SortStableFunc(m.batch.Mutations, compareKeys)
	}
	return m.propose(ctx, m.table, m.mover.complete(m.batch), nil)
}

// resolve returns the indexes of the columns that an action sets.
func (m *merger) resolve(a parse.MergeAction) ([]int, error) {
	if a.Do == parse.MergeInsert && a.Unnamed {
		var visible []int
		for i, c := range m.schema.Columns {
			if !c.Hidden {
				visible = append(visible, i)
			}
		}
		if len(a.Sets) > len(visible) {
			return nil, problem.New(problem.SyntaxError, "%s has %d columns and the row gives %d values", m.table.QualifiedName(), len(visible), len(a.Sets)).At(a.Position)
		}
		return visible[:len(a.Sets)], nil
	}
	p := &patcher{statement: m.statement, table: m.table}
	for _, set := range a.Sets {
		if p.keys = a.Do == parse.MergeInsert; !p.keys && m.fires == nil && mayMove(m.table, set.Column) {
			p.keys, m.moves = true, true
		}
		place, err := p.place(parse.Set{Column: set.Column, Position: set.Position}, nil)
		if err != nil {
			return nil, err
		}
		p.places = append(p.places, place)
	}
	return p.places, nil
}

// dueColumn is the column of the query that has the number of the action that applies, counted from
// 1, or 0 for none.
const dueColumn = "merge_action_due"

// subqueryWord matches the text of a subquery. DuckDB also makes one of ANY or ALL of a list.
var subqueryWord = regexp.MustCompile(`(?i)\b(select|any|all|some)\b`)

// isVolatile reports whether a function has side effects for DuckDB. The macro for settings may call error().
func isVolatile(function string) bool {
	return builtin.FunctionKindOf(function) == funckind.Random || function == builtin.SettingFunction || function == callback.Function ||
		slices.ContainsFunc(builtin.Extensions(), func(f *builtin.Extension) bool { return f.Volatile && f.Name == function })
}

// finder returns the query. Its columns are the action, the version and the key of the table's row,
// which are NULL if no row matches, and the values of all actions.
func (m *merger) finder() *composed {
	version := identifier(m.Name, datafile.OffsetColumn)
	due := m.due(version)
	from := sqltree.On.Of(sqltree.Join.With("LEFT", m.excerpt(m.Source), m.target(m.table, m.Target)), m.operand(m.On))
	// A name of the select list cannot stand for an expression with a subquery or a volatile call, one of FROM can.
	if slices.ContainsFunc(m.Actions, func(a parse.MergeAction) bool {
		return subqueryWord.MatchString(a.Condition.Of(m.Text)) || m.excerpt(a.Condition).CallsAny(isVolatile)
	}) {
		from = sqltree.Join.With("CROSS", from, sqltree.Lateral.Of(subqueryAs(sqltree.Query.Of(selectOf(due)), "merge_action")))
		due = identifier(dueColumn)
	}
	items := append([]*sqltree.Node{due, version}, internalColumns(m.Name, m.schema, m.schema.Key)...)
	for i, a := range m.Actions {
		isDue := sqltree.Infix.With("=", identifier(dueColumn), sqltree.Int(i+1))
		for j, set := range a.Sets {
			if !set.Value.Empty() {
				value := m.value(set.Value, m.schema.Columns[m.places[i][j]], len(items))
				items = append(items, sqltree.Case.Of(sqltree.When.Of(isDue, value)))
			}
		}
	}
	return m.compose(sqltree.Query.Of(selectOf(items...), sqltree.From.Of(from)))
}

// value returns a value for a column, which will be the item of the query with an index.
func (m *merger) value(c parse.Clause, column row.Column, index int) *sqltree.Node {
	if m.isDocument(c.Part, column) {
		return sqltree.Cast.With("JSON", m.excerpt(c))
	}
	value, exact := m.newValue(c, column)
	m.quotients.Note(index, exact, column)
	return value
}

// isDocument reports whether a value is a parameter that was sent as a JSON array, and is meant for a
// JSON column.
func (m *merger) isDocument(value parse.Part, column row.Column) bool {
	number, isParam := strings.CutPrefix(value.Of(m.Text), "$")
	n, err := strconv.Atoi(number)
	if !column.Type.Kind.IsJSON() || !isParam || err != nil || n < 1 || n > len(m.Params) {
		return false
	}
	_, ok := m.Params[n-1].Document()
	return ok
}

// due returns the item for dueColumn.
func (m *merger) due(version *sqltree.Node) *sqltree.Node {
	var arms []*sqltree.Node
	for i, a := range m.Actions {
		test := "IS NULL"
		if a.Matched {
			test = "IS NOT NULL"
		}
		arms = append(arms, sqltree.When.Of(sqltree.Chain("AND", sqltree.Postfix.With(test, version), m.operand(a.Condition)), sqltree.Int(i+1)))
	}
	return sqltree.As.Of(sqltree.Case.Of(append(arms, sqltree.Else.Of(sqltree.Int(0)))...), identifier(dueColumn))
}

// Begin implements result.Sink. The merger is the sink for the rows of its query.
func (m *merger) Begin([]result.Column) error { return nil }

// End implements result.Sink.
func (m *merger) End(result.Summary) error { return nil }

// Row implements result.Sink.
func (m *merger) Row(values []datum.Value) error {
	m.refused = m.take(values)
	return m.refused
}

func (m *merger) take(values []datum.Value) error {
	due := int(values[0].Int()) - 1
	if due < 0 || m.Actions[due].Do == parse.MergeNothing {
		return nil
	}
	values, err := m.quotients.Resolve(values)
	if err != nil {
		return err
	}
	version, key, values := values[1], values[2:2+len(m.schema.Key)], values[2+len(m.schema.Key):]
	drafted, err := m.draft(due, version, key, values[m.first[due]:])
	if err != nil {
		return err
	}
	at := strconv.Itoa(int(drafted.Partition.ID)) + "/" + string(drafted.Key)
	if m.seen[at] && len(drafted.Key) > 0 {
		return m.batch.twice
	}
	if overtaken, err := m.readChanges().Overtaken(m.table, drafted.Address()); err != nil || overtaken && drafted.Op != mutation.Insert {
		return cmp.Or(err, m.batch.twice)
	}
	m.seen[at] = true
	if drafted, err = m.moved(drafted); err != nil {
		return err
	}
	m.batch.Mutations = append(m.batch.Mutations, drafted)
	m.bytes += len(drafted.Key) + len(drafted.Row) + 64
	n := len(m.batch.Mutations)
	if err := m.collected.count(n, m.bytes); err != nil {
		return err
	}
	if full, err := m.isFull(n, m.bytes, n > maxAtomicRows || m.bytes > maxAtomicBytes); !full {
		return err
	}
	defer m.reset()
	return m.setAside(m.mover.complete(m.batch), nil)
}

// reset begins the next batch.
func (m *merger) reset() {
	m.batch, m.bytes, m.seen = m.statement.batch(), 0, map[string]bool{}
	m.batch.found, m.batch.searched = true, true
	m.batch.twice = problem.New(problem.Cardinality, "MERGE would change a row of %s twice", m.table.QualifiedName()).
		WithHint("at most one row of the source may match each row")
}

// draft returns the mutation for one row of the query. values begins with the values of the action
// due.
func (m *merger) draft(due int, version datum.Value, key, values []datum.Value) (mutation.Mutation, error) {
	a := m.Actions[due]
	if a.Do == parse.MergeInsert {
		return m.insertion(due, values)
	}
	if err := m.checkOwner(m.table, key[0]); err != nil {
		return mutation.Mutation{}, err
	}
	out, err := foundMutation(m.table, mutation.Patch, key)
	if err != nil {
		return out, err
	}
	may := &m.update
	if a.Do == parse.MergeDelete {
		may = &m.remove
	}
	if hidden, err := m.isHidden(m.table, &out, version.Int(), may); err != nil {
		return out, err
	} else if hidden {
		return out, problem.New(problem.Forbidden, "target row violates row-level security policy (USING expression) for table %q", m.table.Name)
	}
	out.Version, out.Miss = version.Int(), mutation.Refuse
	if a.Do == parse.MergeDelete {
		out.Op = mutation.Remove
		return out, nil
	}
	for i, place := range m.places[due] {
		c := m.schema.Columns[place]
		var n expr.Node
		if !a.Sets[i].Value.Empty() {
			v, err := m.valueFor(c, values[0])
			if err != nil {
				return out, err
			}
			n, values = expr.Literal{Value: v}, values[1:]
			m.bytes += v.Size()
		} else if n, err = m.defaultFor(c, &m.drafter.Numbers); err != nil {
			return out, err
		}
		if n, err = m.FixCalls(n); err != nil {
			return out, err
		}
		out.Set = append(out.Set, mutation.Assignment{Column: place, Expr: n})
	}
	return out, nil
}

// valueFor casts a value that the query has computed to the type of its column, and copies it.
func (m *merger) valueFor(c row.Column, v datum.Value) (datum.Value, error) {
	return (&searcher{statement: m.statement, table: m.table}).computedValue(c, v)
}

func (m *merger) insertion(due int, values []datum.Value) (mutation.Mutation, error) {
	clear(m.set)
	for i, place := range m.places[due] {
		if m.Actions[due].Sets[i].Value.Empty() {
			continue
		}
		m.row[place], m.set[place], values = values[0], true, values[1:]
		if m.schema.Columns[place].Name == catalog.UserColumn {
			if err := m.checkOwner(m.table, m.row[place]); err != nil {
				return mutation.Mutation{}, err
			}
		}
	}
	drafted, _, err := m.drafter.Put(mutation.Insert, m.row, m.set)
	return drafted, err
}
