package read

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// Basis is what the result of a live query depends on, apart from the changes of its tables. It is
// immutable.
type Basis struct {
	engine   *Engine
	plan     *Plan
	tables   []*catalog.Table   // of the query and of its policies
	policies [][]*rights.Policy // see policiesIn
	version  uint64             // the general version of the catalog
	rights   rights.Revision    // of the caller

	blocking []log.TableID // see freshness.Report.Blocking

	removals, purges log.Offset
	rewound          bool // the result omits changes that a lagging view lacked
}

func (x *evaluator) basis(removals, purges log.Offset) *Basis {
	b := &Basis{
		engine: x.engine, plan: x.plan, tables: slices.Clone(x.plan.Tables),
		version: x.catalog.GeneralVersion(), rights: x.catalog.Rights().RevisionOf(&x.statement.Caller),
		removals: removals, purges: purges, rewound: x.rewound,
	}
	for _, r := range x.PolicyReads {
		b.tables = append(b.tables, x.catalog.TableByID(r.Table.ID))
	}
	b.policies = b.policiesIn(x.catalog, x.statement.Caller)
	b.blocking = x.engine.Freshness(x.catalog, x.statement.Caller, x.plan).Blocking()
	return b
}

// policiesIn lists the policies of each table for the caller and for the owner of each view. A list is
// nil unless row security applies.
func (b *Basis) policiesIn(c *catalog.Catalog, caller identity.Caller) (all [][]*rights.Policy) {
	subjects := []identity.Caller{caller}
	for _, v := range b.plan.Views {
		subjects = append(subjects, authorize.PolicySubject(c, v))
	}
	for _, t := range b.tables {
		for _, subject := range subjects {
			mine, limited := authorize.For(c, subject).PoliciesFor(t, identity.Select)
			if limited && mine == nil {
				mine = []*rights.Policy{}
			}
			all = append(all, mine)
		}
	}
	return all
}

func samePolicies(a, b []*rights.Policy) bool { return (a == nil) == (b == nil) && slices.Equal(a, b) }

// Holds reports whether the query still has the same meaning, and the caller may still see the same rows.
// The caller must have the name and the credentials of the original one.
func (b *Basis) Holds(caller identity.Caller) bool {
	return b.HoldsIn(b.engine.Materializer.Catalog(), caller)
}

// HoldsIn is like Holds for any catalog.
func (b *Basis) HoldsIn(c *catalog.Catalog, caller identity.Caller) bool {
	p := b.plan
	if c.GeneralVersion() == b.version && c.Rights().RevisionOf(&caller) == b.rights {
		return true
	}
	caller.Subscribes = true
	return !slices.ContainsFunc(b.tables, func(t *catalog.Table) bool { return c.TableByID(t.ID) != t }) &&
		!slices.ContainsFunc(p.Views, func(v *catalog.StoredView) bool { return c.StoredView(v.Namespace, v.Name) != v }) &&
		!slices.ContainsFunc(p.enums, func(e *datum.Enum) bool { return authorize.For(c, caller).ResolveEnum("", e) != e }) &&
		!slices.ContainsFunc(p.readings, func(r reading) bool { return r.checkReader(c, caller) != nil }) &&
		slices.EqualFunc(b.policies, b.policiesIn(c, caller), samePolicies) &&
		slices.Equal(b.blocking, b.engine.Freshness(c, caller, p).Blocking())
}

// IsStale reports whether the result may have changed although no table has: rows of a stream may have
// been removed, or a materialized view has stopped or may have caught up.
func (b *Basis) IsStale() bool {
	return b.rewound || b.engine.removals(b.plan) != b.removals ||
		slices.ContainsFunc(b.plan.Tables, func(t *catalog.Table) bool { return b.engine.Materializer.Readiness().ViewFailure(t) != nil })
}

// CanContinue reports whether the rows of b's execution can be combined with those of a later one.
func (b *Basis) CanContinue() bool {
	return !b.IsStale() && b.engine.changesOf(catalog.SystemPurges) == b.purges
}

// Equal reports whether two executions of one caller have had the same definitions and policies.
func (b *Basis) Equal(other *Basis) bool {
	return slices.Equal(b.tables, other.tables) && slices.Equal(b.plan.Views, other.plan.Views) && slices.Equal(b.plan.enums, other.plan.enums) &&
		slices.EqualFunc(b.policies, other.policies, samePolicies) && slices.Equal(b.blocking, other.blocking)
}

// Following returns b for the rows of another caller's execution, whose basis is other.
func (b *Basis) Following(other *Basis) *Basis {
	if b.removals == other.removals && b.purges == other.purges {
		return b
	}
	next := *b
	next.removals, next.purges = other.removals, other.purges
	return &next
}

// IsWhole reports whether no materialized view of the query has a partial result at a position.
func (b *Basis) IsWhole(at log.Position) bool {
	return !slices.ContainsFunc(b.plan.Tables, func(t *catalog.Table) bool { return !b.engine.Materializer.Readiness().WasWhole(t.ID, at) })
}

// AppendTables appends the tables of the query.
func (b *Basis) AppendTables(ids []log.TableID) []log.TableID { return b.plan.appendCurrent(ids) }

// AllowsRecall reports whether rows of the result may still be sent after they have changed. That
// reveals history, and must not outlast a purge.
func (b *Basis) AllowsRecall(caller identity.Caller) bool {
	checker := authorize.For(b.engine.Materializer.Catalog(), caller)
	return b.Holds(caller) && b.engine.changesOf(catalog.SystemPurges) == b.purges &&
		!slices.ContainsFunc(b.plan.Tables, func(t *catalog.Table) bool { return checker.RequireHistory(t) != nil })
}

// removals returns a number that grows whenever rows may leave a stream or an event table of p.
func (e *Engine) removals(p *Plan) log.Offset {
	if !slices.ContainsFunc(p.Tables, func(t *catalog.Table) bool { return t.Kind == catalog.Stream || t.Kind == catalog.Events }) {
		return 0
	}
	return e.changesOf(catalog.SystemLogStarts, catalog.SystemRemoved, catalog.SystemPurges)
}

// changesOf returns the number of changes of some system tables.
func (e *Engine) changesOf(tables ...log.TableID) (sum log.Offset) {
	for _, id := range tables {
		for i := range e.Materializer.Catalog().TableByID(id).Partitions {
			sum += e.Log.End(log.Partition{Table: id, ID: log.PartitionID(i)})
		}
	}
	return sum
}

// Names returns the schema and the name of each table and view that the text of the query names.
func (b *Basis) Names() [][2]string { return b.plan.names() }
