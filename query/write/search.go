package write

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write/returning"
)

// search is an UPDATE or DELETE that needs a query to find its rows or their new values, because it
// has subqueries, other tables or functions that only DuckDB has.
type search struct {
	parse.Search
	where  expr.Node // nil if there is none or it was not translated
	sets   []parse.Set
	remove bool
	moves  bool               // a column of the key is set
	items  []parse.SelectItem // RETURNING
}

// needsQuery reports whether DuckDB may be able to evaluate an expression for which package expr
// has returned err.
func needsQuery(err error) bool {
	// DuckDB's function of the same name may accept other arguments. Its strftime, for example,
	// accepts them in either order.
	if problem.Is(err, problem.TypeMismatch) {
		return problem.HasReason(err, problem.WrongArguments)
	}
	return problem.Is(err, problem.UnknownFunction) || problem.Is(err, problem.UnknownType) || problem.Is(err, problem.Unsupported) && problem.As(err).Position == 0
}

// searcher runs a search. A query finds the rows with their versions and new values, and one batch
// changes them if they all still have these versions. Otherwise the statement begins again. So the
// rows that it writes always follow from the rows that it has read.
type searcher struct {
	*statement
	search
	finding
	table *catalog.Table
	patch *patcher     // for values that package expr evaluates
	mover *mover       // nil if the rows keep their keys
	may   policy.Bound // which rows the caller may change

	expects bool // finding no row is a version conflict

	matched bool
	rows    []foundRow
	bytes   int
	seen    map[string]bool // rows found so far: one that matches several others is changed once
	result  *returning.Clause
	refused error
}

// foundRow is the change of one row, with the values that RETURNING uses from other tables.
type foundRow struct {
	mutation.Mutation
	others []datum.Value
	number int64 // see searcher.numbered
}

func (s *statement) search(ctx context.Context, t *catalog.Table, st search) error {
	key, e, err := s.expectedBy(t, st)
	if err != nil {
		return err
	}
	var last *searcher
	err = s.repeat(ctx, t, func(ctx context.Context) error {
		last = &searcher{statement: s, search: st, table: t, expects: e.given, seen: map[string]bool{}}
		return last.run(ctx)
	})
	if err == nil && e.given && !last.matched {
		return last.conflict(ctx, key, e)
	}
	return err
}

// prepare decides which values the query returns, and composes it.
func (s *searcher) prepare() error {
	s.patch = &patcher{statement: s.statement, table: s.table, keys: s.moves}
	if s.moves {
		s.mover = newMover(s.statement, s.table)
	}
	kept := s.kept
	for i, set := range s.sets {
		if err := s.assign(set, assignmentOf(kept.sets, i, set)); err != nil {
			return err
		}
	}
	s.assigns, s.whole = len(s.sets), s.moves
	if last := kept.finding.Load(); last != nil && last.assigns == s.assigns && last.whole == s.whole && slices.Equal(last.computed, s.computed) {
		s.finding = *last
	} else {
		s.numbered = s.isNumbered()
		s.nameOthers()
		s.composed = s.composeFinder()
		if kept.keeps() {
			kept.finding.Store(new(s.finding))
		}
	}
	if len(s.others) > 0 && s.Once.MayBeRepeated() {
		return problem.New(problem.Unsupported, "with an idempotency key RETURNING gives columns of %s alone", s.table.QualifiedName()).
			WithHint("a repeated request answers with what was changed the first time")
	}
	return nil
}

func (s *searcher) run(ctx context.Context) error {
	if err := s.prepare(); err != nil {
		return err
	}
	access := identity.Update
	if s.remove {
		access = identity.Delete
	}
	var err error
	if s.may, err = s.policies().For(ctx, s.Caller, s.table, access, s.Now); err != nil {
		return err
	}
	if err := s.query(ctx, s.finder(), s); s.refused == nil && err != nil {
		return explainAggregate(err)
	}
	if s.refused != nil {
		return s.refused
	}
	if s.expects && !s.matched {
		return nil
	}
	return s.propose(ctx, s.table, s.batch(), s.result)
}

// explainAggregate rewords the error of a search whose SET clause has an aggregate. DuckDB
// complains about the first column of the query, which the user has not written.
func explainAggregate(err error) error {
	if p := problem.As(err); p != nil && p.Code == problem.Grouping && p.Position == 0 && strings.Contains(p.Subject, datafile.OffsetColumn) {
		return problem.New(problem.Grouping, "SET cannot contain aggregates").WithHint("use a subquery: SET a = (SELECT max(a) FROM ...)")
	}
	return err
}

// batch returns the batch of all changes. Rows are removed from their old keys first, because other
// rows may get these keys.
func (s *searcher) batch() *proposal {
	s.sortRows()
	b := s.statement.batch()
	b.found, b.searched, b.numbered = true, true, s.numbered
	if s.mover != nil {
		b.Mutations, b.silent, b.moves = s.mover.leaving(), len(s.mover.left), true
	}
	for _, r := range s.rows {
		b.Mutations = append(b.Mutations, r.Mutation)
		if r.others != nil {
			s.result.Others = append(s.result.Others, r.others)
		}
	}
	if s.mover != nil {
		b.links = s.mover.links(b.Mutations)
	}
	return b
}

// assign decides whether package expr evaluates an assignment, when the change is applied, or the
// query.
func (s *searcher) assign(set parse.Set, kept *assignment) error {
	place, err := s.patch.place(set, kept)
	if err != nil {
		return err
	}
	if slices.Contains(s.computed, place) || s.mover.gives(place) {
		return problem.New(problem.DuplicateColumn, "column %q is set twice", set.Column).At(set.Position)
	}
	if s.mover != nil {
		s.computed = s.mover.assign(s.computed, place, set, kept)
		return nil
	}
	if !set.Beyond && set.Place == 0 && (s.From.Empty() || len(expr.ColumnsIn(set.Value)) == 0) {
		if err := s.patch.add(set, kept, false); !needsQuery(err) && !s.patch.dropHeavyValue() {
			return err
		}
	}
	s.computed = append(s.computed, place)
	return nil
}

// isComputed reports whether the query computes the value of set.
func (s *searcher) isComputed(set parse.Set) bool {
	place, ok := s.table.Schema().Column(set.Column)
	return ok && slices.Contains(s.computed, place)
}

// nameOthers finds the columns of other tables that RETURNING uses.
func (s *searcher) nameOthers() {
	if s.From.Empty() {
		return
	}
	fields := returning.Fields(s.table.Schema())
	for _, item := range s.items {
		for _, name := range expr.ColumnsIn(item.Expr) {
			mine := slices.ContainsFunc(fields, func(f datum.Field) bool { return strings.EqualFold(f.Name, name) })
			if !mine && !slices.Contains(s.others, name) {
				s.others = append(s.others, name)
			}
		}
	}
}

// Begin implements result.Sink. The searcher is the sink for the rows of its query.
func (s *searcher) Begin(columns []result.Column) error {
	if s.numbered {
		columns = columns[:len(columns)-1]
	}
	var others []datum.Field
	for i, name := range s.others {
		t, err := datum.ParseType(columns[len(columns)-len(s.others)+i].Type)
		if err != nil {
			s.refused = err
			return err
		}
		others = append(others, datum.Field{Name: name, Type: t})
	}
	s.result, s.refused = s.returningOf(s.table, s.items, others)
	return s.refused
}

// Row implements result.Sink.
func (s *searcher) Row(values []datum.Value) error {
	var number int64
	if last := len(values) - 1; s.numbered {
		values, number = values[:last], values[last].Int()
	}
	if values, s.refused = s.quotients.Resolve(values); s.refused == nil {
		s.refused = s.found(values, number)
	}
	return s.refused
}

// End implements result.Sink.
func (s *searcher) End(result.Summary) error { return nil }

// found adds the change of one row that the query has found.
func (s *searcher) found(values []datum.Value, number int64) error {
	schema := s.table.Schema()
	version, values := values[0], values[1:]
	key := values[:len(schema.Key)]
	if err := s.checkOwner(s.table, key[0]); err != nil {
		return err
	}
	m, err := foundMutation(s.table, mutation.Remove, key)
	if err != nil {
		return err
	}
	values = values[len(schema.Key):]
	at := strconv.Itoa(int(m.Partition.ID)) + "/" + string(m.Key)
	if s.seen[at] {
		return nil
	}
	if overtaken, err := s.isOvertaken(s.table, &m); overtaken || err != nil {
		return err
	}
	if hidden, err := s.isHidden(s.table, &m, version.Int(), &s.may); hidden || err != nil {
		return err
	}
	s.seen[at] = true
	m.Version, m.Miss = version.Int(), mutation.Refuse
	if s.mover != nil {
		if m, err = s.moved(m, key, values); err != nil {
			return err
		}
	} else if !s.remove {
		if m, err = s.patch.patch(m, nil); err != nil {
			return err
		}
		m.Version, m.Miss = version.Int(), mutation.Refuse
		for i, place := range s.computed {
			v, err := s.computedValue(schema.Columns[place], values[i])
			if err != nil {
				return err
			}
			m.Set = append(m.Set, mutation.Assignment{Column: place, Expr: expr.Literal{Value: v}})
			s.bytes += v.Size()
		}
	}
	row := foundRow{Mutation: m, number: number}
	if len(s.others) > 0 {
		if row.others, err = result.Keep(values[len(values)-len(s.others):]); err != nil {
			return err
		}
	}
	s.rows, s.bytes, s.matched = append(s.rows, row), s.bytes+len(m.Key)+len(m.Row)+64, true
	return s.makeRoom()
}

// foundMutation is KeyMutation for a key that a query has returned. DuckDB gives a column with long values
// another scale, which would change the encoding.
func foundMutation(t *catalog.Table, op mutation.Op, key []datum.Value) (_ mutation.Mutation, err error) {
	schema := t.Schema()
	for i, place := range schema.Key {
		if c := &schema.Columns[place]; c.Type.MayHaveDigits() {
			key = slices.Clone(key)
			if key[i], err = datum.CastKeepingDigits(key[i], c.Type.Plain()); err != nil {
				return mutation.Mutation{}, err
			}
		}
	}
	return t.KeyMutation(op, key)
}

// makeRoom sets the found rows aside if they fill a batch.
func (s *searcher) makeRoom() error {
	if err := s.collected.count(len(s.rows), s.bytes); err != nil {
		return err
	}
	if full, err := s.isFull(len(s.rows), s.bytes, len(s.rows) > maxAtomicRows || s.bytes > maxAtomicBytes); !full {
		return err
	}
	b := s.batch()
	s.rows, s.bytes, s.seen = nil, 0, map[string]bool{}
	if s.mover != nil {
		s.mover.left, s.mover.targets = nil, map[mutation.Address]mutation.Address{}
	}
	return s.setAside(b, s.result)
}

func (s *searcher) computedValue(c row.Column, v datum.Value) (datum.Value, error) {
	v, err := datum.CastInput(s.withFloatDigits(v, c.Type), c.Type)
	if err != nil {
		return v, datum.InColumn(c.Name, err)
	}
	if v.IsNull() && c.NotNull && s.fires == nil && (!s.Translated || s.mover != nil) { // see patcher.check
		return v, rejection.NullAssigned(s.table, c.Name, nil)
	}
	row, err := result.Keep([]datum.Value{v})
	if err != nil {
		return v, err
	}
	return row[0], nil
}
