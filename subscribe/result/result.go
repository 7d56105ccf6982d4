package result

import "kalamlog.dev/kalam/internal/sql/datum"

// Result is the incrementally maintained result of a query. It is not safe for concurrent use.
type Result struct {
	plan   *Plan
	set    set
	groups *groups // nil: each matching row is a row of set
}

// New returns an empty result for a plan. The caller must call Reset before it adds the first row.
func New(p *Plan) *Result { return &Result{set: newSet(p)} }

// Reset removes all rows so that the caller can add the table's current rows. The plan p may have
// been compiled for a new schema of the table. After these rows are added, at least reserve leading
// rows, or values of a min or max, can be removed before ErrRebuild occurs.
func (r *Result) Reset(p *Plan, reserve int) {
	r.plan = p
	r.set.reset(reserve)
	if p.Grouping != nil {
		r.groups = newGroups(p, r.set, reserve)
	}
}

// Add adds a matching row of the table. The id must be unique among the rows.
func (r *Result) Add(id string, row datum.Row) error {
	if r.groups != nil {
		return r.groups.count(row, 1)
	}
	return r.plan.put(r.set, id, row)
}

// Excludes reports whether Add would discard a row, and all that do not sort before it by the first
// keys of the order and then by id. It first drops the rows beyond the reserve. The plan must have an
// Order and no Grouping.
func (r *Result) Excludes(id string, row datum.Row, keys int) bool {
	set := r.set.(*orderedSet)
	set.trim()
	top := &set.top
	if !top.truncated {
		return false
	}
	x, err := r.plan.sortable(id, row)
	if err != nil {
		return false
	}
	for i := range keys {
		if c := r.plan.Order[i].compare(x.sort[i], top.bound.sort[i]); c != 0 {
			return c > 0
		}
	}
	return keys == len(x.sort) && id > top.bound.id
}

// AddExtreme adds a value that is not NULL to one aggregate, a min or max without GROUP BY. After a call
// with last, the caller may omit values that are equal to v or less extreme.
func (r *Result) AddExtreme(aggregate int, v datum.Value, last bool) {
	g := r.groups
	e := g.byKey[""].accumulators[aggregate].(*minMax)
	g.bytes += e.add(v, 1)
	if last {
		g.bytes += e.truncate(v)
	}
}

// Remove removes a row. The values must be those that were passed to Add.
func (r *Result) Remove(id string, row datum.Row) error {
	if r.groups != nil {
		return r.groups.count(row, -1)
	}
	r.set.remove(id)
	return nil
}

// Touched reports whether the rows added and removed since the last Update and Changes may have
// changed the result, even temporarily.
func (r *Result) Touched() bool {
	if r.groups != nil {
		return len(r.groups.changed) > 0
	}
	return r.set.touched()
}

// Update recomputes the aggregates that have changed. It may fail with ErrRebuild. It stops early
// if Memory exceeds most by more than MaxRowBytes, in which case the result must be discarded.
func (r *Result) Update(most int) error {
	if r.groups == nil {
		return nil
	}
	return r.groups.update(most + MaxRowBytes)
}

// Changes returns the changes since its previous call, even if Reset was called in between. The
// first call compares with an empty result. The caller must call Update first. Changes may fail
// with ErrRebuild.
func (r *Result) Changes() ([]Change, error) { return r.set.changes() }

// Rows returns the rows as of the last call of Changes.
func (r *Result) Rows() Rows { return r.set.rows() }

// Memory returns the approximate size of the result in bytes.
func (r *Result) Memory() int {
	if r.groups == nil {
		return r.set.memory()
	}
	return r.groups.memory()
}
