// Package rowop evaluates a row operation on its current row: preconditions, SET expressions,
// generated columns and CHECK constraints. It neither reads nor writes the state.
package rowop

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// Effect is what a mutation does to its row.
type Effect struct {
	Op      row.ChangeOp // 0: nothing, the mutation is skipped
	Row     []byte       // the row after it, nil for row.Deleted
	Scratch bool         // row lies in the applier's buffer, valid until it is used again
	Refused *problem.Error
}

func refuse(p *problem.Error) (Effect, error) { return Effect{Refused: p}, nil }

// Applier decides what mutations do. What it answers depends on its arguments and on what the
// earlier mutations of the batch have left of its budget.
type Applier struct {
	programs *programs
	values   []datum.Value
	row      []byte

	allowance meter.Allowance // of the batch; zero: no limit
	budget    meter.Budget
	overdrawn func() // not nil: the batch goes on without a limit if it exceeds its budget

	KeepsDigits bool // see mutation.Batch

	Visible func(row []byte) (bool, error) // see Preview.Visible; nil when the log is applied
}

// NewApplier returns an Applier without a limit.
func NewApplier() *Applier { return &Applier{programs: newPrograms()} }

// Apply folds m over the row it addresses. The error reports damage; what the user did wrong is
// refused in the effect. So is a panic, which would otherwise end every replica at every start.
func (a *Applier) Apply(t *catalog.Table, cur row.Stored, m *mutation.Raw) (e Effect, err error) {
	defer func() {
		if value := recover(); value != nil {
			e, err = refuse(operand.Panicked(value))
		}
	}()
	e, err = a.change(t, cur, m)
	if err == nil {
		e, err = a.checked(t, e)
	}
	if a.overdrawn != nil && e.Refused != nil && e.Refused.Code == problem.TooExpensive {
		a.overdrawn()
		a.Begin(meter.Allowance{}, nil)
		return a.Apply(t, cur, m)
	}
	return e, err
}

func (a *Applier) change(t *catalog.Table, cur row.Stored, m *mutation.Raw) (Effect, error) {
	if int(m.Partition.ID) >= t.Partitions {
		return refuse(problem.New(problem.BadRequest, "%s has no partition %d", t.QualifiedName(), m.Partition.ID))
	}
	if t.Topic != nil {
		return refuse(problem.New(problem.Unsupported, "%s is a topic: Kafka clients write to it", t.QualifiedName()).
			WithHint("INSERT in SQL appends records too"))
	}
	if t.Kind == catalog.Stream {
		if m.Op != mutation.Insert {
			return refuse(problem.New(problem.Unsupported, "%s is a stream: its rows can only be inserted", t.QualifiedName()))
		}
		return a.put(t, row.Inserted, m)
	}
	if len(m.Key) == 0 {
		return refuse(problem.New(problem.BadRequest, "a row of %s without a key", t.QualifiedName()))
	}
	if t.IsSealed() {
		return refuse(problem.New(problem.Overloaded, "the primary key of %s is being changed", t.QualifiedName()).WithHint("try again"))
	}
	why, refused, err := a.check(t, cur, m)
	switch {
	case refused != nil || err != nil:
		return Effect{Refused: refused}, err
	case why == rejection.NoMismatch:
		return a.matched(t, cur, m)
	case m.Miss == mutation.Skip:
		return Effect{}, nil
	}
	return refuse(rejection.DescribeMismatch(why, t, cur, m))
}

// matched applies m, whose preconditions hold.
func (a *Applier) matched(t *catalog.Table, cur row.Stored, m *mutation.Raw) (Effect, error) {
	switch {
	case m.Op == mutation.Patch:
		return a.patch(t, cur, m)
	case m.Op == mutation.Remove:
		return Effect{Op: row.Deleted}, nil
	case m.Op == mutation.Check:
		return Effect{}, nil
	case cur.Exists:
		return a.put(t, row.Updated, m)
	default:
		return a.put(t, row.Inserted, m)
	}
}

// check compares m's preconditions with its row. An upsert of a key that does not exist has none
// but an expected version.
func (a *Applier) check(t *catalog.Table, cur row.Stored, m *mutation.Raw) (rejection.Mismatch, *problem.Error, error) {
	switch {
	case m.Op == mutation.Insert && cur.Exists:
		return rejection.KeyExists, nil, nil
	case m.Op == mutation.Insert:
		return rejection.NoMismatch, nil, nil
	case !cur.Exists && m.Op == mutation.Upsert && m.Version < 0:
		return rejection.NoMismatch, nil, nil
	case !cur.Exists:
		return rejection.KeyAbsent, nil, nil
	case m.Version >= 0 && cur.Version != log.Offset(m.Version):
		return rejection.VersionDiffers, nil, nil
	case m.Where == nil:
		return rejection.NoMismatch, nil, nil
	}
	return a.condition(t, cur, m)
}

// condition evaluates m.where over the current row.
func (a *Applier) condition(t *catalog.Table, cur row.Stored, m *mutation.Raw) (rejection.Mismatch, *problem.Error, error) {
	if a.Visible != nil {
		if ok, err := a.Visible(cur.Raw); err != nil {
			p, err := RefusalOf(err)
			return rejection.NoMismatch, p, err
		} else if !ok {
			return rejection.ConditionFalse, nil, nil
		}
	}
	row, err := t.DecodeRow(cur.Raw)
	if err != nil {
		return rejection.NoMismatch, nil, err
	}
	over := a.Meter().Over(&row)
	program, err := a.compile(t, m.Where, len(m.Where))
	if err != nil {
		p, err := RefusalOf(err)
		return rejection.NoMismatch, p, err
	}
	ok, err := program.Match(over)
	if err != nil {
		p, err := RefusalOf(err)
		return rejection.NoMismatch, p, err
	}
	if !ok {
		return rejection.ConditionFalse, nil, nil
	}
	return rejection.NoMismatch, nil, nil
}

// RefusalOf splits what an expression answered with: a *problem.Error is the user's, anything else
// ours.
func RefusalOf(err error) (*problem.Error, error) {
	if p := problem.As(err); p != nil {
		return p, nil
	}
	return nil, err
}

// put is the effect of m's complete row, brought up to the newest schema.
func (a *Applier) put(t *catalog.Table, op row.ChangeOp, m *mutation.Raw) (Effect, error) {
	row, err := t.DecodeRow(m.Row)
	if err != nil {
		return refuse(problem.New(problem.BadRequest, "a row that does not decode").Because(err))
	}
	// A release may add a column to a system table. Replaying an older entry must store the same bytes.
	if row.IsNewest() && t.GeneratedColumns() == nil || t.ID < catalog.FirstUserTable {
		return Effect{Op: op, Row: m.Row}, nil
	}
	if t.Schema().GrownSince(t.SchemaAt(m.Schema)) && row.Overflows() {
		return refuse(errGrown)
	}
	if err := row.CheckConversions(); err != nil {
		p, err := RefusalOf(err)
		return Effect{Refused: p}, err
	}
	a.load(t, row)
	for i, v := range a.values {
		if c := &t.Schema().Columns[i]; c.Trimmed && c.Trim(v) != v {
			return refuse(problem.New(problem.InvalidValue, "the type of column %q has changed during the write", c.Name).WithHint("repeat the write"))
		}
	}
	e, err := a.encode(t, op)
	if m.Op == mutation.Insert && m.Version == mutation.KeepEncoding && e.Op != 0 &&
		!slices.ContainsFunc(t.GeneratedColumns(), func(place int) bool { return a.values[place] != row.Column(place) }) {
		return Effect{Op: op, Row: m.Row}, nil
	}
	return e, err
}

// load sets a.values to row's, through the newest schema.
func (a *Applier) load(t *catalog.Table, row row.Row) {
	a.values = a.values[:0]
	for i := range t.Schema().Columns {
		a.values = append(a.values, row.Column(i))
	}
}

// encode is the effect of the row a.values, whose generated columns it computes.
func (a *Applier) encode(t *catalog.Table, op row.ChangeOp) (Effect, error) {
	for _, place := range t.GeneratedColumns() {
		c := t.Schema().Columns[place]
		v, err := a.evaluate(t, a.Meter().Over(datum.Values(a.values)), c, c.Generated.Expr)
		if err != nil {
			p, err := RefusalOf(err)
			return Effect{Refused: p}, err
		}
		a.values[place] = v
	}
	row, err := row.Encode(a.row[:0], t.Schema(), a.values)
	if err != nil {
		p, err := RefusalOf(rejection.ExplainNull(t, err, a.values))
		return Effect{Refused: p}, err
	}
	a.row = row
	return Effect{Op: op, Row: row, Scratch: true}, nil
}

// patch evaluates every assignment over the row as it was, then sets them all.
func (a *Applier) patch(t *catalog.Table, cur row.Stored, m *mutation.Raw) (Effect, error) {
	r, err := t.DecodeRow(cur.Raw)
	if err != nil {
		return Effect{}, err
	}
	a.load(t, r)
	planned, over := t, a.Meter().Over(&r)
	var earlier *earlierRow
	if t.Schema().GrownSince(t.SchemaAt(m.Schema)) { // the casts of m are for the old scale
		earlier = newEarlierRow(t, r, m.Schema)
		planned, over = earlier.table, a.Meter().Over(earlier)
	}
	for i := range m.Set {
		place, refused := assigned(t, m.Schema, m.Set[i].Column)
		if refused != nil {
			return refuse(refused)
		}
		v, err := a.evaluate(planned, over, t.Schema().Columns[place], m.Set[i].Expr)
		if earlier != nil && earlier.lost {
			return refuse(errGrown)
		}
		if err != nil {
			p, err := RefusalOf(err)
			return Effect{Refused: p}, err
		}
		a.values[place] = v
	}
	e, err := a.encode(t, row.Updated)
	if p := e.Refused; p != nil && p.Reason == problem.NullValue && assignsConstant(t, m, p.Column) {
		e.Refused = rejection.NullAssigned(t, p.Column, a.values) // the same error as if the proposer had found it
	}
	return e, err
}

// assignsConstant reports whether m sets a column to a value that does not depend on the row.
func assignsConstant(t *catalog.Table, m *mutation.Raw, column string) bool {
	for _, set := range m.Set {
		if t.SchemaAt(m.Schema).Columns[set.Column].Name == column {
			n, err := expr.Decode(set.Expr)
			constant := err == nil
			expr.Rewrite(n, func(n expr.Node) expr.Node {
				_, isColumn := n.(expr.Column)
				constant = constant && !isColumn
				return n
			})
			return constant
		}
	}
	return false
}

// assigned finds the place in the newest schema of a column that a Patch written in an older
// version sets.
func assigned(t *catalog.Table, version uint32, column int) (int, *problem.Error) {
	s := t.SchemaAt(version)
	if s == nil || column >= len(s.Columns) {
		return 0, problem.New(problem.BadRequest, "an assignment to column %d of schema version %d, which %s does not have", column, version, t.QualifiedName())
	}
	place := t.Schema().ColumnByID(s.Columns[column].ID)
	if place < 0 {
		return 0, problem.New(problem.UnknownColumn, "column %q of %s does not exist any more", s.Columns[column].Name, t.QualifiedName())
	}
	if t.Schema().IsKey(place) {
		return 0, problem.New(problem.Unsupported, "column %q is part of the key of %s and cannot be set", s.Columns[column].Name, t.QualifiedName()).
			WithHint("delete the row and insert it under its new key")
	}
	return place, nil
}

func (a *Applier) evaluate(t *catalog.Table, row datum.Row, c row.Column, encoded []byte) (datum.Value, error) {
	program, err := a.compile(t, encoded, len(encoded))
	if err != nil {
		return datum.Value{}, err
	}
	v, err := program.Eval(row)
	if err != nil {
		return datum.Value{}, err
	}
	if v.IsNull() || program.Type().Equal(c.Type) && !v.HasOwnDigits() {
		return c.Trim(v), nil
	}
	if err := a.Meter().Spend(datum.CastCost(v, c.Type)); err != nil {
		return datum.Value{}, err
	}
	if v, err = drafting.AssignColumn(c, v); err != nil || a.KeepsDigits {
		return v, err
	}
	if v, err = datum.WithoutOwnDigits(v); err != nil {
		return v, datum.InColumn(c.Name, err)
	}
	return v, nil
}

// checked refuses the effect of a mutation whose new row breaks a constraint.
func (a *Applier) checked(t *catalog.Table, e Effect) (Effect, error) {
	if len(t.Checks) == 0 || e.Refused != nil || e.Op == 0 || e.Op == row.Deleted {
		return e, nil //nolint:nilerr // a refusal is a result
	}
	row, err := t.DecodeRow(e.Row)
	if err != nil {
		return Effect{}, err
	}
	over := a.Meter().Over(&row)
	for _, c := range t.Checks {
		v, err := a.holds(t, c, over)
		if err != nil {
			p, err := RefusalOf(err)
			return Effect{Refused: p}, err
		}
		if v.Kind() == datum.Bool && !v.Bool() {
			return refuse(rejection.CheckViolation(c, t, row.Values()))
		}
	}
	return e, nil
}

// holds evaluates a constraint: NULL if it is unknown.
func (a *Applier) holds(t *catalog.Table, c catalog.Constraint, row datum.Row) (datum.Value, error) {
	program, err := a.compile(t, c.Expr, len(c.Expr)/checkShare)
	if err != nil {
		return datum.Value{}, err
	}
	return program.Eval(row)
}

// unlimited is the budget for what earlier releases have stored, which must keep its meaning.
var unlimited *meter.Budget

// checkShare divides the size of a CHECK where it counts as input of a row. It counts less than an
// expression of the mutation, because the batch does not grow with it.
const checkShare = 16

// Begin starts a batch.
func (a *Applier) Begin(allowance meter.Allowance, overdrawn func()) {
	a.allowance, a.overdrawn = allowance, overdrawn
	a.budget.Reset(allowance)
	a.programs.paid, a.programs.paidBytes = nil, 0
}

// Meter returns the budget of the batch.
func (a *Applier) Meter() *meter.Budget {
	if a.allowance == (meter.Allowance{}) {
		return unlimited
	}
	return &a.budget
}

// compile returns the program of an encoded expression and charges the current row for it. input is
// the number of bytes that the expression adds to the row's allowance.
func (a *Applier) compile(t *catalog.Table, encoded []byte, input int) (*expr.Program, error) {
	program, cost, err := a.programs.compile(t, encoded, a.allowance)
	if err != nil {
		return nil, err
	}
	a.Meter().Grant(input)
	return program, a.Meter().Spend(cost)
}

// KeyPart is a catalog.Evaluator.
func (a *Applier) KeyPart(t *catalog.Table, encoded []byte, r *row.Row) (v datum.Value, err error) {
	defer func() {
		if value := recover(); value != nil {
			err = operand.Panicked(value)
		}
	}()
	return a.holds(t, catalog.Constraint{Expr: encoded}, a.Meter().Over(r))
}

// ForgetPrograms empties the cache of compiled expressions.
func (a *Applier) ForgetPrograms() { a.programs = newPrograms() }

// ProgramBytes returns the size of the cache of compiled expressions.
func (a *Applier) ProgramBytes() int { return int(a.programs.bytes) }

// Trim frees the row buffer if it is larger than limit bytes.
func (a *Applier) Trim(limit int) {
	if cap(a.row) > limit {
		a.row = nil
	}
}
