// Package rekey changes the key by which the rows of a table are stored. Every change in the log and
// in data files carries that key, so the table is replaced with a copy:
//
//  1. A hidden table is created, with the indexes. Its log begins above the offsets of the old table.
//  2. The old table is locked, and its rows are copied in key order.
//  3. The copy gets the unique constraints and foreign keys.
//  4. One change of the catalog gives the name and dependents to the copy. The old table remains as
//     its history; see catalog.Predecessor.
//
// In a transaction, all steps are part of it. Otherwise each commits by itself, so that the copy
// works in any Raft group and does not lock the catalog. Package define removes an abandoned copy.
package rekey

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/write"
)

// Change is one replacement of a table, which the caller owns.
type Change struct {
	*derived.Definer
	Clock clock.Clock
	// Name is that of the hidden table, and identifies the statement in guards.
	Name string
	// BuildKeys adds the rows of a table to some of its keys.
	BuildKeys func(context.Context, *catalog.Table, []*catalog.Key) error

	Old  *catalog.Table // the current definition
	Next *catalog.Table // from ddl.StoredByPrimaryKey or ddl.StoredByHiddenKey

	// Lossless makes it an Obstacle if the table seems to be in use with its hidden key.
	Lossless bool
	// Whole tells that the statement has no other effect, so the change is audited and idempotent.
	Whole bool

	hidden  *catalog.Table
	copied  []log.Offset // its end offsets
	ends    []log.Offset // of Old when it was locked; nil in a transaction
	pending []log.Offset // changes of the transaction in each partition of Old
	margin  log.Offset   // offsets that are left for writes to Old before it is locked
}

// Plan returns the catalog that the change would make of c, or an Obstacle.
func (r *Change) Plan(ctx context.Context, c *catalog.Catalog) (*catalog.Catalog, error) {
	// The copy has fields that need feature.Routines. Before feature.Recovery it has no history, and lacks them.
	if r.Writer.Has(feature.Recovery) && !r.Writer.Has(feature.Routines) {
		return nil, Obstacle("the cluster has not reached feature version " + feature.Routines.String())
	}
	if s := r.Next.Schema(); slices.ContainsFunc(s.Key, func(i int) bool { return s.Columns[i].Type.IgnoresCase() }) {
		return nil, Obstacle("the key has a citext column")
	}
	if err := r.checkDependents(c); err != nil {
		return nil, err
	}
	d := ddl.Edit(c)
	err := r.create(d)
	if err == nil {
		err = r.substitute(ctx, d)
	}
	return d.Catalog, asObstacle(err)
}

// Run replaces the table, whose definition is from c. After an Obstacle, the table is unchanged.
func (r *Change) Run(ctx context.Context, c *catalog.Catalog) (sum result.Summary, err error) {
	if _, err := r.Plan(ctx, c); err != nil {
		return sum, err
	}
	warning := r.warning(c)
	if x := r.Transaction(); x != nil {
		err = r.runIn(ctx, c, x)
	} else {
		sum.Position, err = r.runAlone(ctx)
	}
	if err != nil {
		return sum, err
	}
	if !r.Old.IsNew() {
		sum.Warnings = []string{warning}
	}
	if r.Transaction() == nil {
		r.Log.AwaitLeases(ctx)
		sum.Warnings = append(sum.Warnings, r.AwaitRestarts(ctx, r.Old)...)
	}
	return sum, nil
}

func (r *Change) warning(c *catalog.Catalog) string {
	text := r.Old.QualifiedName() + " was copied to change its primary key: "
	if !r.Writer.Has(feature.Recovery) {
		return text + "its history and its Kafka topic start again"
	}
	text += "its Kafka topic repeats all rows with their new keys"
	if len(r.rebuilt(c)) > 0 {
		text += ", and materialized views that depend on the key are computed again"
	}
	return text
}

func (r *Change) runIn(ctx context.Context, c *catalog.Catalog, x *write.Interactive) error {
	if err := x.Freeze(ctx, c, r.Old); err != nil {
		return err
	}
	if err := r.checkHistory(ctx); err != nil {
		return err
	}
	before := x.Savepoint()
	var err error
	if r.pending, err = x.Changes().CountByPartition(r.Old); err == nil {
		err = r.step(ctx, r.create)
	}
	if err == nil {
		err = r.copyIn(ctx, x)
	}
	if err == nil {
		_, err = r.finish(ctx)
	}
	if ObstacleOf(err) != "" {
		if failed := x.RollbackTo(ctx, before); failed != nil {
			return failed
		}
	}
	return err
}

// step changes the catalog, provided that nobody else has altered the table.
func (r *Change) step(ctx context.Context, f func(*ddl.Editor) error) error {
	_, err := r.Propose(ctx, write.Once{}, log.ProposeOptions{}, r.unaltered(f))
	return err
}

func (r *Change) unaltered(f func(*ddl.Editor) error) proposal.Change {
	return func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if now := c.TableByID(r.Old.ID); now == nil || !now.OnlyIndexesBuiltSince(r.Old) {
			return nil, restart.ErrCatalogChanged
		}
		return proposal.Edited(f)(c)
	}
}

// create adds the hidden table. It has no constraints, which existing rows need not satisfy.
func (r *Change) create(d *ddl.Editor) (err error) {
	def := ddl.Renewed(r.Next)
	def.Name, def.FilledBy, def.Group = r.Name, r.Log.Node(), d.Catalog.GroupOf(log.Partition{Table: r.Old.ID})
	def.Checks, def.Keys, def.KeyName, def.Predecessors = nil, nil, "", nil
	if def.FirstOffset, err = r.firstOffset(); err != nil {
		return err
	}
	r.copied = startsOf(def)
	for _, ix := range def.Indexes {
		ix.Name = r.interimName(ix.ID)
	}
	if r.hidden, _, err = d.CreateTable(def, r.Now); err != nil {
		return err
	}
	return d.Apply()
}

// interimName returns the name of an index or key of the hidden table. The old table has the real one.
func (r *Change) interimName(id uint32) string { return fmt.Sprintf("copy%s_%d", r.Name, id) }

// addKeys gives the filled table its keys, the unique ones first.
func (r *Change) addKeys(ctx context.Context) error {
	var keys []*catalog.Key
	for _, old := range r.Next.Keys {
		k := *old
		k.Name = r.interimName(k.ID)
		if k.IsUnique() {
			keys = slices.Insert(keys, 0, &k)
		} else {
			k.Unproven = k.Unproven || r.Writer.Has(feature.Recovery) // pending checks pass to a successor
			keys = append(keys, &k)
		}
	}
	if keys == nil {
		return nil
	}
	if err := r.step(ctx, func(d *ddl.Editor) error {
		next := r.hidden.Copy()
		next.Keys = keys
		return d.ReplaceTable(next, r.Now).Err()
	}); err != nil {
		return err
	}
	return asRowObstacle(r.BuildKeys(ctx, r.hidden, keys))
}

// finish runs the steps that follow the copy.
func (r *Change) finish(ctx context.Context) (none log.Position, _ error) {
	if err := r.addKeys(ctx); err != nil {
		return none, err
	}
	if err := r.seal(ctx); err != nil {
		return none, err
	}
	once, change := write.Once{}, r.unaltered(func(d *ddl.Editor) error {
		if err := d.Add(nil, r.checkDependents(d.Catalog)).Add(nil, r.checkUnwritten()).Err(); err != nil {
			return err
		}
		return asObstacle(r.substitute(ctx, d))
	})
	if r.Whole {
		once, change = r.Once, r.Audited(change)
	}
	return r.Propose(ctx, once, log.ProposeOptions{}, r.expecting(change))
}

func (r *Change) substitute(ctx context.Context, d *ddl.Editor) error {
	hidden, next := d.Catalog.TableByID(r.hidden.ID), r.Next.Copy()
	if hidden == nil {
		return restart.ErrCatalogChanged
	}
	next.ID, next.Name, next.Revision, next.Created, next.FormerNames = hidden.ID, hidden.Name, hidden.Revision, hidden.Created, nil
	next.FirstOffset = hidden.FirstOffset
	s, now := ddl.Substitution{Old: r.Old, Next: next}, clock.Micros(r.Clock)
	if err := r.succeed(d.Catalog, &s, now); err != nil {
		return err
	}
	return r.withReaders(ctx, d, s, func() error { return d.Substitute(s, now) })
}
