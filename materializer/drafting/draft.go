// Package drafting converts a user's values to deterministic mutations before they are proposed. It
// supplies everything that apply cannot compute, such as the time, IDs and the values of sequences.
package drafting

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
)

// Drafter converts a user's rows to mutations of one table, in the same way for every protocol. It
// fills in defaults, casts values to their columns, checks NOT NULL, encodes the key and the row,
// and selects the partition. Use one Drafter per request. It is not safe for concurrent use.
//
// A row is passed as values and set, which both have one element per column of the newest schema.
// set marks the columns that the user supplied. Errors are of type *problem.Error (NotNull,
// TypeMismatch, InvalidValue, OutOfRange, BadRequest) and name the column.
type Drafter struct {
	// Numbers supplies the defaults that come from sequences.
	Numbers Numbers
	// Defaults supplies those that depend on the time zone.
	Defaults row.LocalDefaults
	// Tentative has the operations that leave NOT NULL and generated columns to whoever fires the
	// triggers. By default, these are the ones whose rows a committed trigger can change.
	Tentative triggerdef.Events

	table   *catalog.Table
	schema  *row.Schema
	caller  identity.Caller
	now     int64
	ids     *IDs
	keyOf   []bool          // by column: part of the key
	keyless log.PartitionID // partition for rows without a key
	version *row.Column     // of an event table, else nil
	row     []datum.Value   // reused
	memory  slab            // for keys and rows

	paddedKeys []*catalog.Key
	postponed  []int // see PostponeCalls

	generated []int           // see Table.GeneratedColumns
	programs  []*expr.Program // of generated
	budget    *meter.Budget
}

// NewDrafter returns a Drafter for the newest schema of t. now is the value of now() in defaults,
// in microseconds.
func NewDrafter(t *catalog.Table, caller identity.Caller, now int64, ids *IDs) *Drafter {
	s := t.Schema()
	d := &Drafter{table: t, schema: s, caller: caller, now: now, ids: ids, keyOf: make([]bool, len(s.Columns))}
	d.Numbers.IDs, d.generated = ids, t.GeneratedColumns()
	d.paddedKeys = paddedKeys(t)
	if ids.Keys != nil {
		d.Tentative = triggerdef.Changing(ids.Keys.Catalog(), t.ID)
	}
	for _, c := range s.Key {
		d.keyOf[c] = true
	}
	if t.Kind == catalog.Events {
		d.version = &s.Columns[t.VersionColumn()]
	}
	d.keyless = log.PartitionID(uint64(ids.Snowflake(now)) % uint64(t.Partitions))
	return d
}

// SpreadTo sets the partition for rows without a key. By default, all rows of a request go to one
// partition, which varies between requests.
func (d *Drafter) SpreadTo(partition log.PartitionID) { d.keyless = partition }

// Put drafts an Insert or Upsert of a whole row. It also returns the completed row, which is valid
// until the next call or until values is modified.
func (d *Drafter) Put(op mutation.Op, values []datum.Value, set []bool) (mutation.Mutation, []datum.Value, error) {
	if refused := d.table.CheckWritable(identity.Insert); refused != nil {
		return mutation.Mutation{}, nil, refused
	}
	if d.version != nil {
		op = mutation.Insert // an event never replaces another
	}
	for _, k := range d.schema.Key {
		if def := d.schema.Columns[k].Default; !set[k] && def != nil && (def.Sequence != "" || slices.Contains(d.postponed, k)) {
			op = mutation.Insert // a sequence that is behind the keys must not overwrite their rows
		}
	}
	if d.Tentative&triggerdef.Insert != 0 || d.Tentative != 0 && op == mutation.Upsert || d.Postpones(set) {
		return d.putTentative(op, values, set)
	}
	r, err := d.complete(values, set)
	if err == nil {
		err = d.matchPadding(r)
	}
	if err == nil && d.generated != nil {
		err = d.generate(r)
	}
	if err != nil {
		return mutation.Mutation{}, nil, err
	}
	m := mutation.Mutation{Op: op, Schema: d.schema.Version, Version: mutation.AnyVersion}
	m.Partition, m.Key, err = d.locate(r)
	if err != nil {
		return mutation.Mutation{}, nil, err
	}
	encoded, err := row.Encode(d.memory.free, d.schema, r)
	if err != nil {
		return m, r, rejection.ExplainNull(d.table, err, r)
	}
	m.Row = d.memory.keep(encoded)
	return m, r, nil
}

// Patch drafts a Patch that sets the supplied columns in the row identified by the supplied key
// columns.
func (d *Drafter) Patch(values []datum.Value, set []bool) (mutation.Mutation, error) {
	m, err := d.keyed(mutation.Patch, values, set)
	if err != nil {
		return mutation.Mutation{}, err
	}
	for i, c := range d.schema.Columns {
		if !set[i] || d.keyOf[i] {
			continue
		}
		if err := CheckAssignable(&d.schema.Columns[i]); err != nil {
			return mutation.Mutation{}, err
		}
		v, err := AssignInput(c, values[i])
		if err != nil {
			return mutation.Mutation{}, err
		}
		if v.IsNull() && c.NotNull && d.Tentative&triggerdef.Update == 0 {
			return mutation.Mutation{}, d.missingValue(c.Name, nil)
		}
		m.Set = append(m.Set, mutation.Assignment{Column: i, Expr: expr.Literal{Value: v}})
	}
	return m, nil
}

// Remove drafts a Remove of the row identified by the supplied key columns.
func (d *Drafter) Remove(values []datum.Value, set []bool) (mutation.Mutation, error) {
	return d.keyed(mutation.Remove, values, set)
}

// Locate encodes the given key columns and finds their partition. UserColumn defaults to the
// caller.
func (d *Drafter) Locate(values []datum.Value, set []bool) (log.Partition, []byte, error) {
	if d.table.Kind == catalog.Stream {
		return log.Partition{}, nil, problem.New(problem.Unsupported, "%s is a stream table: its rows are appended and cannot be addressed by key", d.table.QualifiedName())
	}
	row := d.scratch()
	for _, i := range d.schema.Key {
		c := d.schema.Columns[i]
		v, given := values[i], set[i]
		if !given && c.Name == catalog.UserColumn {
			v, given = datum.TextOf(d.caller.RowOwner()), true
		}
		if !given {
			return log.Partition{}, nil, problem.New(problem.BadRequest, "key column %q of %s is missing", c.Name, d.table.QualifiedName())
		}
		v, err := castColumn(c, v)
		if err != nil {
			return log.Partition{}, nil, err
		}
		if v.IsNull() {
			return log.Partition{}, nil, d.missingValue(c.Name, nil)
		}
		row[i] = v
	}
	if err := d.matchPadding(row); err != nil {
		return log.Partition{}, nil, err
	}
	return d.locate(row)
}

func (d *Drafter) keyed(op mutation.Op, values []datum.Value, set []bool) (mutation.Mutation, error) {
	if refused := d.table.CheckWritable(identity.Delete); refused != nil {
		return mutation.Mutation{}, refused
	}
	p, key, err := d.Locate(values, set)
	if err != nil {
		return mutation.Mutation{}, err
	}
	return mutation.Mutation{Op: op, Partition: p, Schema: d.schema.Version, Key: key, Version: mutation.AnyVersion}, nil
}

// complete casts the supplied values and fills in the others. It returns values itself if no change
// is needed.
func (d *Drafter) complete(values []datum.Value, set []bool) ([]datum.Value, error) {
	row, own := values, d.generated != nil
	if own {
		row = d.scratch()
	}
	for i := range d.schema.Columns {
		c := &d.schema.Columns[i]
		if c.Generated != nil {
			continue
		}
		if set[i] && c != d.version && fitsColumn(c, &values[i]) {
			if own {
				row[i] = values[i]
			}
			continue
		}
		v, err := d.columnValue(c, values[i], set[i])
		if err != nil {
			return nil, err
		}
		if v.IsNull() && c.NotNull {
			return nil, d.missingValue(c.Name, d.failingRow(row[:i], values, set))
		}
		if !own {
			row, own = d.scratch(), true
			copy(row, values[:i])
		}
		row[i] = v
	}
	return row, nil
}

// fitsColumn reports whether the user's value v can be stored in column c without conversion.
func fitsColumn(c *row.Column, v *datum.Value) bool {
	return v.Fits(c.Type) || v.IsNull() && !c.NotNull || v.FitsDecimal(c.Type)
}

// Default returns the value of c in a row that omits it.
func (d *Drafter) Default(c *row.Column) (datum.Value, error) {
	return d.columnValue(c, datum.Value{}, false)
}

// columnValue returns the value to store in column c. given reports whether the user supplied v.
func (d *Drafter) columnValue(c *row.Column, v datum.Value, given bool) (datum.Value, error) {
	if c == d.version {
		return eventVersion(c, v, given)
	}
	if given {
		return AssignInput(*c, v)
	}
	if c.Name == catalog.UserColumn && d.table.Kind == catalog.User {
		return datum.TextOf(d.caller.RowOwner()), nil
	}
	if c.Default == nil {
		return datum.Value{}, nil
	}
	v, err := d.defaultValue(c)
	if err != nil {
		return datum.Value{}, err
	}
	if v.Kind() == datum.Text || c.Type.HoldsJSONB() { // such as a claim, in a column of any type
		return AssignInput(*c, v)
	}
	return AssignColumn(*c, v)
}

func (d *Drafter) defaultValue(c *row.Column) (datum.Value, error) {
	if local := d.Defaults.Of(c); local != nil {
		return local()
	}
	def := c.Default
	if def.Func == "" {
		v, _, err := datum.DecodeValue(def.Literal)
		return v, err
	}
	if def.Sequence != "" {
		return d.Numbers.Next(def.Sequence)
	}
	s := expr.Session{User: d.caller.Name, UserID: d.caller.ID(), Role: d.caller.Role()}
	if def.Func == builtin.ClaimFunction || def.Func == row.Expression {
		s = expr.SessionOf(&d.caller) // which allocates
	}
	s.Now, s.IDs = d.now, d.ids
	n := c.DefaultCall()
	if f, ok := n.(expr.Call); ok {
		if v, ok, err := s.Call(f); ok {
			return v, err
		}
	}
	return evaluateIn(s, n)
}

// evaluateIn evaluates an expression without columns that may call the functions of a session.
func evaluateIn(s expr.Session, n expr.Node) (_ datum.Value, failed error) {
	v, err := expr.Constant(expr.Rewrite(n, func(n expr.Node) expr.Node {
		if f, ok := n.(expr.Call); ok {
			if v, ok, err := s.Call(f); ok {
				failed = cmp.Or(failed, err)
				return expr.Literal{Value: v}
			}
		}
		return n
	}))
	return v, cmp.Or(failed, err)
}

// locate encodes the key of a completed row and picks its partition.
func (d *Drafter) locate(row []datum.Value) (log.Partition, []byte, error) {
	if len(d.schema.Key) == 0 {
		return log.Partition{Table: d.table.ID, ID: d.keyless}, nil, nil
	}
	key, p, err := d.table.Locate(d.memory.free, row)
	if err != nil {
		return log.Partition{}, nil, err
	}
	return log.Partition{Table: d.table.ID, ID: p}, d.memory.keep(key), nil
}

func (d *Drafter) scratch() []datum.Value {
	if d.row == nil {
		d.row = make([]datum.Value, len(d.schema.Columns))
	}
	clear(d.row)
	return d.row
}

// AssignInput is like AssignColumn for a value that a user supplied.
func AssignInput(c row.Column, v datum.Value) (datum.Value, error) {
	if v.Fits(c.Type) {
		return v, nil
	}
	v, err := datum.CastInput(v, c.Type)
	if err != nil {
		return datum.Value{}, datum.InColumn(c.Name, err)
	}
	return AssignColumn(c, v)
}

// AssignColumn converts v to a value that can be stored in column c.
func AssignColumn(c row.Column, v datum.Value) (datum.Value, error) {
	out, err := datum.AssignValue(v, c.Type)
	if err != nil {
		if c.Spelling == "bpchar" && problem.HasReason(err, problem.VarcharTooLong) {
			err = problem.As(err).WithReason(problem.CharTooLong)
		}
		return datum.Value{}, datum.InColumn(c.Name, err)
	}
	return c.Trim(out), nil
}

// castColumn converts v for comparison with column c. A value that is too long for the column
// matches no stored value.
func castColumn(c row.Column, v datum.Value) (datum.Value, error) {
	out, err := datum.CastInput(v, c.Type)
	if err != nil {
		return datum.Value{}, datum.InColumn(c.Name, err)
	}
	return c.Trim(out), nil
}

func (d *Drafter) missingValue(column string, values []datum.Value) error {
	return rejection.NotNull(d.table, column, values).WithHint("give %q a value, or create the column with a DEFAULT", column)
}

// failingRow completes a row that has NULL after the columns in done. It returns nil if another
// value is invalid too.
func (d *Drafter) failingRow(done, values []datum.Value, set []bool) []datum.Value {
	all := make([]datum.Value, len(d.schema.Columns))
	for i := copy(all, done) + 1; i < len(all); i++ {
		if c := &d.schema.Columns[i]; c.Generated == nil {
			v, err := d.columnValue(c, values[i], set[i])
			if err != nil {
				return nil
			}
			all[i] = v
		}
	}
	if d.generated != nil && d.generate(all) != nil {
		return nil
	}
	return all
}

// Replace drafts a Patch that replaces an existing row as an Upsert does, except that the columns
// at the positions in keep retain their stored values.
func (d *Drafter) Replace(values []datum.Value, set []bool, keep []int) (mutation.Mutation, error) {
	m, err := d.keyed(mutation.Patch, values, set)
	if err != nil {
		return mutation.Mutation{}, err
	}
	for i := range d.schema.Columns {
		c := &d.schema.Columns[i]
		if d.keyOf[i] || c.Generated != nil || slices.Contains(keep, i) {
			continue
		}
		v, err := d.columnValue(c, values[i], set[i])
		if err != nil {
			return mutation.Mutation{}, err
		}
		if v.IsNull() && c.NotNull && d.Tentative&triggerdef.Update == 0 {
			return mutation.Mutation{}, d.missingValue(c.Name, nil)
		}
		m.Set = append(m.Set, mutation.Assignment{Column: i, Expr: expr.Literal{Value: v.Clone()}})
	}
	return m, nil
}

// generate computes the generated columns of a drafted row. Apply computes them again, but row
// policies and ON CONFLICT need the values earlier.
func (d *Drafter) generate(values []datum.Value) error {
	if d.budget == nil {
		d.budget = new(meter.Budget)
	}
	*d.budget = *meter.DefaultBudget()
	over := d.budget.Over(datum.Values(values))
	for i, place := range d.generated {
		if i == len(d.programs) {
			p, err := catalog.CompileGenerated(d.schema, place)
			if err != nil {
				return err
			}
			d.programs = append(d.programs, p)
		}
		v, err := d.programs[i].Eval(over)
		if err == nil {
			values[place], err = AssignColumn(d.schema.Columns[place], v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CheckAssignable returns an error if a user may not give c a value.
func CheckAssignable(c *row.Column) error {
	switch {
	case c.Generated != nil:
		return problem.New(problem.GeneratedAlways, "column %q is a generated column and only accepts DEFAULT", c.Name).
			On(problem.Object{Column: c.Name})
	case c.Identity() == row.Always:
		return problem.New(problem.GeneratedAlways, "column %q is GENERATED ALWAYS AS IDENTITY and only accepts DEFAULT", c.Name).
			On(problem.Object{Column: c.Name}).
			WithHint("INSERT accepts a value with OVERRIDING SYSTEM VALUE")
	}
	return nil
}

// eventVersion returns the value to propose in the version column c.
func eventVersion(c *row.Column, v datum.Value, given bool) (datum.Value, error) {
	if !given || v.IsNull() {
		return datum.IntOf(datum.BigInt, catalog.NextVersion), nil
	}
	v, err := AssignInput(*c, v)
	if err == nil && v.Int() < 1 {
		err = problem.New(problem.OutOfRange, "column %q is %d, but the versions of a stream begin at 1", c.Name, v.Int()).
			On(problem.Object{Column: c.Name}).WithHint("omit the version to append at the end")
	}
	return v, err
}
