package define

import (
	"cmp"
	"context"
	"crypto/rand"
	"math"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// CreateSequence runs CREATE SEQUENCE.
func (e *Engine) CreateSequence(ctx context.Context, of call.Statement, once write.Once, st parse.CreateSequence) (result.Summary, error) {
	s := e.begin(of, once)
	return s.Edit(ctx, func(d *ddl.Editor) error {
		q := catalog.Sequence{ID: rand.Text(), Namespace: s.NamespaceOf(st.Sequence), Name: st.Sequence.Name}
		if err := s.MayCreateIn(d.Catalog, q.Namespace); err != nil || st.IfNotExists && d.Catalog.HasName(q.Namespace, q.Name) {
			return err
		}
		unowned := s.setOwnedBy(d.Catalog, &q, st.Options.OwnedBy)
		if err := cmp.Or(setSequenceOptions(&q, st.Options, s.counterGroup(d.Catalog, &q)), unowned); err != nil {
			return err
		}
		if q.Table != 0 {
			return call.At(s.addSequence(d, q), st.Sequence.Position)
		}
		if err := d.PutSequence(q); err != nil {
			return call.At(err, st.Sequence.Position)
		}
		return d.Add(s.OwnedByCaller(d.Catalog, q.Object(), nil)).Apply()
	})
}

// AlterSequence runs ALTER SEQUENCE.
func (e *Engine) AlterSequence(ctx context.Context, of call.Statement, once write.Once, st parse.AlterSequence) (result.Summary, error) {
	s := e.begin(of, once)
	return s.Edit(ctx, func(d *ddl.Editor) error {
		old, err := s.OwnSequence(d.Catalog, st.Sequence)
		if st.IfExists && proposal.IsUnknownTable(err) {
			return nil
		}
		if err != nil {
			return err
		}
		q, owner := *old, d.Catalog.OwnerOf(old.Object())
		if err := s.setOwnedBy(d.Catalog, &q, st.Options.OwnedBy); err != nil {
			return err
		}
		before := d.Catalog
		if err := s.changeSequence(ctx, d, q, st.Options); err != nil {
			return err
		}
		if err := s.binder().FollowSequences(d, before); err != nil || q.Table == old.Table {
			return err
		}
		if q.Table != 0 {
			owner = rights.Root // which stores no owner; that of the table counts
		}
		return d.SetOwner(q.Object(), owner, s.Caller.Name, s.Now).Apply()
	})
}

// changeSequence applies options to an existing sequence.
func (s *statement) changeSequence(ctx context.Context, d *ddl.Editor, old catalog.Sequence, o parse.SequenceOptions) error {
	q, group := old, s.counterGroup(d.Catalog, &old)
	if err := setSequenceOptions(&q, o, group); err != nil {
		return err
	}
	if c := q.Counter; c.ID == old.Counter.ID && (c.Min > old.Counter.Min || c.Max < old.Counter.Max) {
		at, err := s.engine.Writes.Sequences.Position(ctx, &old)
		if err := cmp.Or(err, checkWithin("the current value", at.Value, c.Min, c.Max)); err != nil {
			return err
		}
	}
	if s.Transaction() == nil || q.Counter == old.Counter || q.Counter.ID != old.Counter.ID {
		return d.PutSequence(q)
	}
	if committed := s.Materializer.Catalog().SequenceByID(q.ID); committed != nil && committed.Counter.ID == q.Counter.ID {
		s.Drawn.NoteAltered(&old, &q)
		return d.PutSequence(q)
	}
	// No other transaction can use the counter, so a copy can continue it. A savepoint keeps the original.
	at, err := s.engine.Writes.Sequences.Position(ctx, &old)
	q.Restart(at.Value, group)
	if err == nil && at.Called {
		err = s.engine.Writes.Sequences.Set(ctx, &q, at)
	}
	return cmp.Or(err, d.PutSequence(q))
}

func (s *statement) setOwnedBy(c *catalog.Catalog, q *catalog.Sequence, by *parse.ColumnName) error {
	switch {
	case by == nil:
		return nil
	case q.Identity:
		return problem.New(problem.Unsupported, "sequence %s belongs to an identity column", q.QualifiedName())
	case by.Column == "":
		q.Table, q.Column = 0, 0
		return nil
	}
	t, err := s.Table(c, by.Table, identity.Own)
	if err != nil {
		return err
	}
	if t.Namespace != q.Namespace || t.Derived != nil {
		return problem.New(problem.WrongState, "a sequence can only be owned by a column of a table in its schema").At(by.Table.Position)
	}
	column, _, err := visibleColumn(t.Schema(), by.Column)
	if err == nil {
		q.Table, q.Column = t.ID, column.ID
	}
	return err
}

func visibleColumn(s *row.Schema, name string) (*row.Column, int, error) {
	place, ok := s.Column(name)
	if !ok || s.Columns[place].Hidden {
		return nil, 0, call.UnknownColumn(s.Fields(), name, 0)
	}
	return &s.Columns[place], place, nil
}

// DropSequence runs DROP SEQUENCE.
func (e *Engine) DropSequence(ctx context.Context, of call.Statement, once write.Once, st parse.DropSequence) (result.Summary, error) {
	s := e.begin(of, once)
	return s.Edit(ctx, func(d *ddl.Editor) error {
		for _, name := range st.Sequences {
			q, err := s.OwnSequence(d.Catalog, name)
			switch {
			case st.IfExists && proposal.IsUnknownTable(err):
				continue
			case err != nil:
				return err
			case q.Identity:
				return problem.New(problem.DependentObjects, "sequence %s belongs to an identity column", q.QualifiedName()).
					WithHint("use ALTER TABLE ... ALTER COLUMN ... DROP IDENTITY")
			}
			if err := d.DropSequence(q, st.Cascade, s.Now); err != nil {
				return err
			}
		}
		return nil
	})
}

// RestartIdentity checks that the caller may restart the sequences of a TRUNCATE, calls truncate, and
// restarts them.
func (e *Engine) RestartIdentity(ctx context.Context, of call.Statement, once write.Once, st parse.Truncate, truncate func() error) (result.Summary, error) {
	once = once.Statement(1)
	once.Progress = nil
	s := e.begin(of, once)
	restart := func(d *ddl.Editor) error {
		tables, err := s.engine.Writes.Truncated(of, st)
		for i := 0; err == nil && i < len(tables); i++ {
			err = s.restartSequences(d, tables[i])
		}
		return err
	}
	tables, err := s.engine.Writes.Truncated(of, st)
	if err == nil {
		err = restart(ddl.Edit(s.Catalog(s.Materializer)))
	}
	if x := s.Transaction(); err == nil && x != nil {
		err = x.Locks.Lock(ctx, lock.OnTable(tables[0].ID, lock.Update))
	} else if err == nil && s.Translated {
		err = write.ErrNeedsTransaction
	}
	if err == nil {
		err = truncate()
	}
	if err != nil {
		return result.Summary{}, err
	}
	return s.Edit(ctx, restart)
}

func (s *statement) restartSequences(d *ddl.Editor, t *catalog.Table) error {
	for _, old := range d.Catalog.SequencesOf(t) {
		if err := authorize.For(d.Catalog, s.Caller).RequireOwner(old.Object()); err != nil {
			return err
		}
		q := *old
		q.Restart(q.Start, s.counterGroup(d.Catalog, &q))
		if err := d.PutSequence(q); err != nil {
			return err
		}
	}
	return nil
}

// counterGroup returns the Raft group for a new counter of q: that of its table, or that which a new
// table of its schema would get.
func (s *statement) counterGroup(c *catalog.Catalog, q *catalog.Sequence) log.GroupID {
	if !s.Writer.Has(feature.Conversions) {
		return 1
	}
	if q.Table != 0 {
		return c.GroupOf(log.Partition{Table: q.Table})
	}
	t := catalog.Table{Namespace: q.Namespace}
	s.place(c, &t)
	return cmp.Or(t.Group, c.GroupOfSchema(q.Namespace), 1)
}

// setSequenceOptions applies options to a new or existing definition, with PostgreSQL's defaults. A new
// counter is in a given group.
func setSequenceOptions(q *catalog.Sequence, o parse.SequenceOptions, group log.GroupID) error {
	c, fresh := &q.Counter, q.Counter.ID == ""
	set := func(field *int64, option string, reset bool, standard int64) {
		if v, given := o.Numbers[option]; v != nil {
			*field = *v
		} else if given || reset {
			*field = standard
		}
	}
	before := largestOf(q.Type.Kind)
	q.Name, q.Type = cmp.Or(o.Name.Name, q.Name), datum.Type{Kind: cmp.Or(o.Type.Kind, q.Type.Kind, datum.BigInt)}
	largest := largestOf(q.Type.Kind)
	if c.Max == before { // a bound of the type follows the type
		c.Max = largest
	}
	if c.Min == -before-1 {
		c.Min = -largest - 1
	}
	set(&c.Increment, "increment", fresh, 1)
	low, high, start := int64(1), largest, &c.Min
	if c.Increment < 0 {
		low, high, start = -largest-1, -1, &c.Max
	}
	set(&c.Min, "minvalue", fresh, low)
	set(&c.Max, "maxvalue", fresh, high)
	set(&q.Start, "start", fresh, *start)
	c.Cycle = *cmp.Or(o.Cycle, &c.Cycle)
	first, restarts := o.Numbers["restart"]
	if first = cmp.Or(first, &q.Start); restarts || fresh {
		q.Restart(*first, group)
	}
	return cmp.Or(checkSequence(q), checkWithin("RESTART", *first, c.Min, c.Max),
		checkWithin("CACHE", *cmp.Or(o.Numbers["cache"], &largest), 1, math.MaxInt64))
}

func checkSequence(q *catalog.Sequence) error {
	c, largest := q.Counter, largestOf(q.Type.Kind)
	switch {
	case largest == 0:
		return problem.New(problem.InvalidParameter, "the type of a sequence or identity column must be SMALLINT, INTEGER or BIGINT")
	case c.Increment == 0:
		return problem.New(problem.InvalidParameter, "INCREMENT must not be zero")
	}
	return cmp.Or(checkWithin("MAXVALUE", c.Max, -largest, largest), checkWithin("MINVALUE", c.Min, -largest-1, c.Max-1), checkWithin("START", q.Start, c.Min, c.Max))
}

// largestOf returns the largest value of an integer type, and 0 for other types.
func largestOf(k datum.Kind) int64 {
	return map[datum.Kind]int64{datum.SmallInt: math.MaxInt16, datum.Integer: math.MaxInt32, datum.BigInt: math.MaxInt64}[k] //nolint:exhaustive // integers only
}

func checkWithin(what string, v, low, high int64) error {
	if v < low || v > high {
		return problem.New(problem.InvalidParameter, "%s (%d) must be between %d and %d", what, v, low, high)
	}
	return nil
}

// addSequence creates a sequence that belongs to a table, with the default privileges of the table's
// owner.
func (s *statement) addSequence(d *ddl.Editor, q catalog.Sequence) error {
	owner, err := s.Owner()
	if t := d.Catalog.TableByID(q.Table); t != nil {
		owner, err = d.Catalog.OwnerOf(t.Object()), nil
	}
	if err := cmp.Or(err, d.PutSequence(q)); err != nil {
		return err
	}
	return d.Add(s.DefaultGrants(d.Catalog, q.Object(), owner)).Apply()
}
