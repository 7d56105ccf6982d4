package write

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/write/compiled"
	"kalamlog.dev/kalam/query/write/privilege"
)

// inserter makes the mutations for the rows of an INSERT.
type inserter struct {
	*statement
	parse.Insert
	*insertion
	table    *catalog.Table
	schema   *row.Schema
	may      *authorize.ColumnRights
	serial   []int // for INSERT OR REPLACE, the indexes of the key columns that have a sequence
	drafter  *drafting.Drafter
	values   []datum.Value
	set      []bool
	batch    *proposal
	update   *patcher          // makes the changes of ON CONFLICT DO UPDATE, else nil
	mover    *mover            // not nil if update sets the key
	allowed  *policy.Conflicts // for mover
	targets  map[string]bool   // the values of the conflict target that are not set aside
	programs keyPrograms
	refused  error                // why a row of the query cannot be inserted
	bytes    int                  // size of the batch's rows
	records  *kafkarecord.Drafter // of a topic, else nil
	steps    *writing             // not nil if the rows may be inserted in several steps
	step     func() error
}

func newInserter(s *statement, t *catalog.Table, st parse.Insert) (*inserter, error) {
	in := &inserter{statement: s, Insert: st, table: t, schema: t.Schema(), batch: s.batch()}
	in.drafter = s.newDrafter(t)
	in.values, in.set = make([]datum.Value, len(in.schema.Columns)), make([]bool, len(in.schema.Columns))
	if t.Topic != nil {
		if err := in.checkTopic(); err != nil {
			return nil, err
		}
		in.records = kafkarecord.NewDrafter(t, s.Now)
	}
	if in.insertion = s.kept.insertion.Load(); in.insertion != nil {
		in.Conflict = in.insertion.target
		return in, in.prepareUpdate()
	}
	in.insertion = &insertion{checks: make([]atomic.Pointer[expr.Program], len(t.Checks))}
	if err := in.resolve(); err != nil {
		return nil, err
	}
	if s.kept.keeps() && !st.ByName && !st.Replace && (st.Conflict == nil || compiled.Inputs(st.Conflict.Where) == nil) {
		in.insertion.target = in.Conflict
		s.kept.insertion.Store(in.insertion)
	}
	return in, nil
}

// Insert runs INSERT so that it inserts all rows or none. If the terms allow steps,
// the rows of a query take several batches. p is the same statement, or nil.
func (e *Engine) Insert(ctx context.Context, st call.Statement, terms Terms, p *Prepared, insert parse.Insert, out result.Sink) error {
	err := e.runSearching(ctx, st, terms, p, out, func(s *statement) error { return s.conclude(ctx, insert.Returning, s.insert(ctx, insert)) })
	if problem.Is(err, problem.DuplicateKey) && !insert.Replace {
		return problem.As(err).WithHint("INSERT ... ON CONFLICT DO UPDATE changes the row that is there")
	}
	return err
}

func (s *statement) insert(ctx context.Context, st parse.Insert) error {
	t, may, err := s.writable(st.Table, st)
	if err == nil {
		err = s.arm(t, eventsOf(st), st.Update)
	}
	if err != nil {
		return err
	}
	in, err := newInserter(s, t, st)
	if err != nil {
		return err
	}
	in.may, s.inserts = may, true
	ret, err := s.returningOf(t, st.Returning, nil)
	if err != nil {
		return err
	}
	if s.fires != nil {
		return in.runFiring(ctx, ret)
	}
	if in.mayMoveRows() {
		return in.runMoving(ctx, func() (*inserter, error) { return newInserter(s, t, st) }, ret)
	}
	if s.Steps && s.Once.Key == "" && s.Transaction == nil && !in.Select.Empty() {
		w := &writing{statement: s, table: t, returning: ret}
		if err := in.inSteps(ctx, w); err != nil {
			return err
		}
		return w.end(ctx)
	}
	if err := in.draft(ctx); err != nil {
		return err
	}
	in.endRecords()
	in.batch.found = !in.Select.Empty()
	return s.propose(ctx, t, in.batch, ret)
}

// Fill inserts the rows of a query in several steps. It is only for a new table that others cannot
// see yet.
func (e *Engine) Fill(ctx context.Context, st call.Statement, t *catalog.Table, insert parse.Insert) (result.Summary, error) {
	if x := TransactionOf(st.Call); x != nil {
		return x.fill(ctx, st, t, insert)
	}
	s := e.start(st, Terms{}, nil)
	w := &writing{statement: s, table: t}
	in, err := newInserter(s, t, insert)
	if err == nil {
		err = in.inSteps(ctx, w)
	}
	w.sum.Warnings = append(w.sum.Warnings, sourceWarnings(s)...)
	return w.sum, err
}

// inSteps inserts the rows of a query in several batches.
func (in *inserter) inSteps(ctx context.Context, w *writing) error {
	in.steps = w
	in.step = func() error {
		in.endRecords()
		err := w.step(ctx, in.batch)
		in.batch, in.bytes = in.statement.batch(), 0
		return err
	}
	if err := in.draft(ctx); err != nil {
		return err
	}
	if len(in.batch.Mutations) == 0 && (in.records == nil || in.records.Rows() == 0) {
		return nil
	}
	return in.step()
}

// inRow adds to a problem the number of the row, if there are several, and the position of the
// value that the problem is about.
func (in *inserter) inRow(err error, i int) error {
	p := problem.As(err)
	if p == nil {
		return err
	}
	if place, ok := in.schema.Column(p.Column); ok && p.Position == 0 {
		p = p.At(parse.ValuePosition(in.Text, i, slices.Index(in.places, place)))
	}
	if len(in.Rows) == 1 {
		return p
	}
	c := *p
	c.Message += " (row " + strconv.Itoa(i+1) + ")"
	return &c
}

// resolve finds the columns of the statement and checks its ON CONFLICT clause.
func (in *inserter) resolve() error {
	in.Compilations.Add(1)
	if in.ByName && len(in.Columns) == 0 {
		return nil // Begin calls resolve again with the columns of the query
	}
	if len(in.Columns) == 0 {
		for i, c := range in.schema.Columns {
			if !c.Hidden {
				in.places = append(in.places, i)
			}
		}
	}
	for i, name := range in.Columns {
		place, ok := in.schema.Column(name)
		if !ok {
			return call.UnknownColumn(in.schema.Fields(), name, in.ColumnPositions[i])
		}
		if slices.Contains(in.places, place) {
			return problem.New(problem.DuplicateColumn, "column %q is named twice", name).At(in.ColumnPositions[i])
		}
		in.places = append(in.places, place)
	}
	if len(in.Rows) > 0 && len(in.Rows[0]) > len(in.places) {
		return problem.New(problem.SyntaxError, "%s has %d columns and the row gives %d values", in.table.QualifiedName(), len(in.places), len(in.Rows[0])).
			At(in.Table.Position)
	}
	return in.resolveConflict()
}

func (in *inserter) resolveConflict() error {
	if in.OnConflict == parse.ConflictError {
		return nil
	}
	if in.table.Kind == catalog.Stream {
		return problem.New(problem.Unsupported, "%s is a stream: its rows cannot conflict", in.table.QualifiedName())
	}
	if err := in.resolveArbiter(); err != nil {
		return err
	}
	if in.Replace {
		in.replaceGiven()
	}
	in.sets = slices.DeleteFunc(slices.Clone(in.Update), in.keepsKey)
	if in.kept.keeps() {
		in.assigned = assignments(in.table, in.sets)
	}
	return in.prepareUpdate()
}

// prepareUpdate prepares ON CONFLICT DO UPDATE, if the statement has it.
func (in *inserter) prepareUpdate() (err error) {
	if in.OnConflict != parse.ConflictUpdate {
		return nil
	}
	in.update, err = in.newUpdate(in.sets)
	if err == nil && in.fires == nil && (in.update.calls != nil || slices.ContainsFunc(slices.Concat(in.update.places, in.update.computed), in.schema.IsKey)) {
		in.mover = newMover(in.statement, in.table)
	}
	return parse.ExplainSelectOnly(expr.InConflict, in.Text, err)
}

// replaceGiven makes the statement an ON CONFLICT DO UPDATE that sets all columns that the
// statement names to the new values.
func (in *inserter) replaceGiven() {
	in.OnConflict, in.serial = parse.ConflictNothing, in.table.SequenceKeyColumns()
	for _, place := range in.places {
		if !slices.Contains(in.schema.Key, place) && in.schema.Columns[place].Generated == nil {
			name := in.schema.Columns[place].Name
			in.Update = append(in.Update, parse.Set{Column: name, Value: expr.Column{Name: parse.ExcludedPrefix + name}})
			in.OnConflict = parse.ConflictUpdate
		}
	}
}

// draft adds the mutations of all rows to the batch.
func (in *inserter) draft(ctx context.Context) error {
	if err := in.update.bindCalls(ctx); err != nil {
		return err
	}
	if in.drawsEarly() && in.needsDuckDB() {
		in.Select = in.Source
	}
	if !in.Select.Empty() {
		return in.draftQuery(ctx)
	}
	row, budget := make([]datum.Value, len(in.places)), meter.DefaultBudget()
	for i, nodes := range in.Rows {
		if err := in.makeRoom(in.bytes > maxAtomicBytes); err != nil {
			return err
		}
		if (i+1)%rowsPerYield == 0 && admission.Yield(ctx) != nil {
			return ctx.Err()
		}
		budget.Over(nil)
		clear(in.set)
		for j, n := range nodes {
			if n == nil {
				continue
			}
			v, err := in.constant(ctx, budget, n, in.keptValue(i, j), in.schema.Columns[in.places[j]].Type)
			if needsQuery(err) {
				in.Select, in.batch, in.bytes = in.Source, in.statement.batch(), 0
				clear(in.targets)
				in.mover.reset()
				in.discard()
				if in.records != nil {
					in.records = kafkarecord.NewDrafter(in.table, in.Now)
				}
				return in.draftQuery(ctx)
			}
			if problem.Is(err, problem.InvalidValue) || problem.Is(err, problem.OutOfRange) {
				err = datum.InColumn(in.schema.Columns[in.places[j]].Name, err)
			}
			if err != nil {
				return in.inRow(in.Locate(err), i)
			}
			row[j], in.set[in.places[j]] = v, true
		}
		if err := in.add(row); err != nil {
			return in.inRow(err, i)
		}
	}
	return nil
}

// add adds the mutations of one row to the batch. It uses the values whose columns are set.
func (in *inserter) add(row []datum.Value) error {
	for i, place := range in.places {
		if !in.set[place] {
			continue
		}
		if err := in.checkGenerated(place); err != nil {
			return err
		}
		in.values[place] = in.withFloatDigits(row[i], in.schema.Columns[place].Type)
		if in.schema.Columns[place].Name == catalog.UserColumn {
			if err := in.checkOwner(in.table, row[i]); err != nil {
				return err
			}
		}
	}
	if in.records != nil {
		size, err := in.records.Add(in.values, in.set)
		in.bytes += size
		return err
	}
	m, complete, err := in.drafter.Put(mutation.Insert, in.values, in.set)
	if err == nil && in.fires == nil { // otherwise BEFORE triggers can still change the row
		err = in.checkProposed(m)
	}
	if err != nil {
		return err
	}
	if in.mover != nil {
		return in.addMoving(m, complete)
	}
	return in.addDrafted(m, complete)
}

// addDrafted adds an insertion, with the mutations for ON CONFLICT. complete has all its values.
func (in *inserter) addDrafted(m mutation.Mutation, complete []datum.Value) error {
	// A sequence that is behind the keys must not replace their rows.
	generated := slices.ContainsFunc(in.serial, func(place int) bool { return !in.set[place] })
	if in.OnConflict != parse.ConflictError && !generated {
		m.Miss, in.batch.probes = mutation.Skip, in.Conflict != nil
		in.arbitrate(&m)
	}
	if in.update != nil && !generated && in.fires == nil {
		patch, err := in.update.patch(m, complete)
		if err = cmp.Or(err, in.checkOnce(&m)); err != nil {
			return err
		}
		// The patch changes the row if the key exists, and the insert then does nothing. If the key
		// does not exist, the patch does nothing and the insert adds the row. Both are applied
		// together.
		in.batch.Mutations = append(in.batch.Mutations, patch)
		in.bytes += patch.ExpressionSize()
	}
	if all := in.batch.Mutations; len(all) == cap(all) { // append would add only a quarter
		in.batch.Mutations = slices.Grow(all, len(all))
	}
	in.batch.Mutations = append(in.batch.Mutations, m)
	in.bytes += len(m.Key) + len(m.Row)
	return nil
}

// makeRoom sets the batch aside if it is full.
func (in *inserter) makeRoom(oversized bool) error {
	if in.records != nil && oversized {
		return errTopicSize
	}
	if in.steps != nil {
		return nil
	}
	if full, err := in.isFull(len(in.batch.Mutations), in.bytes, oversized); !full {
		return err
	}
	b := in.mover.complete(in.batch)
	in.batch, in.bytes, in.targets = in.statement.batch(), 0, nil
	in.batch.Mutations = make([]mutation.Mutation, 0, in.chunkRows())
	return in.setAside(b, nil)
}

// draftQuery adds the mutations of the rows that a query returns.
func (in *inserter) draftQuery(ctx context.Context) error {
	q := in.kept.source.Load()
	if q == nil {
		if rows := parse.ValueRows(in.Text, in.Select.Part); rows != nil && !in.ByName {
			return in.draftValues(ctx, rows)
		}
		q = in.source()
		if in.kept.keeps() {
			in.kept.source.Store(q)
		}
	}
	if err := in.query(ctx, q, in); in.refused == nil {
		return err
	}
	return in.refused
}

// source composes the query of the statement.
func (in *inserter) source() *composed {
	query := in.excerpt(in.Select)
	if !in.With.Empty() {
		query = in.allRows(in.With, query)
	}
	q := in.compose(query)
	for i, c := range in.schema.Columns {
		if c.Type.Kind != datum.Blob {
			continue
		}
		if in.ByName {
			q.bytes.Names = append(q.bytes.Names, c.Name)
		} else if at := slices.Index(in.places, i); at >= 0 {
			q.bytes.Indexes = append(q.bytes.Indexes, at)
		}
	}
	return q
}

// Begin implements result.Sink. The inserter is the sink for the rows of its query.
func (in *inserter) Begin(columns []result.Column) error {
	if in.ByName {
		for _, c := range columns {
			in.Columns, in.ColumnPositions = append(in.Columns, c.Name), append(in.ColumnPositions, 0)
		}
		if in.refused = in.resolve(); in.refused != nil {
			return in.refused
		}
	}
	if _, stored := in.schema.Column(pgcatalog.NoColumns); !stored && len(in.Columns) == 0 && len(columns) == 1 && columns[0].Name == pgcatalog.NoColumns {
		columns = nil
	}
	if len(columns) > len(in.places) || len(in.Columns) > 0 && len(columns) != len(in.places) {
		in.refused = problem.New(problem.SyntaxError, "%s takes %d columns and the query returns %d", in.table.QualifiedName(), len(in.places), len(columns)).
			At(in.Table.Position)
		return in.refused
	}
	if in.refused = privilege.RequireInserted(in.may, in.schema, in.places[:len(columns)], in.Replace); in.refused != nil {
		return in.refused
	}
	clear(in.set)
	for i := range columns {
		in.set[in.places[i]] = true
	}
	return nil
}

// Row implements result.Sink.
func (in *inserter) Row(values []datum.Value) error {
	in.refused = in.take(values)
	return in.refused
}

func (in *inserter) take(values []datum.Value) error {
	if err := in.add(values); err != nil {
		return err
	}
	n := len(in.batch.Mutations)
	if in.records != nil {
		n = in.records.Rows()
	}
	if in.steps != nil && (n >= maxStepRows || in.bytes > maxStepBytes) {
		return in.step()
	}
	if err := in.collected.count(len(in.batch.Mutations), in.bytes); err != nil {
		return err
	}
	return in.makeRoom(n > maxAtomicRows || in.bytes > maxAtomicBytes)
}

// End implements result.Sink.
func (in *inserter) End(result.Summary) error { return nil }
