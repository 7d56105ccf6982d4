package policy

import (
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// maxEager is the number of rows that a subquery reads before it tries to avoid the rest.
const maxEager = predicate.MaxKeys

// errNeedsValues reports that a subquery would make a lookup for each of many rows, and would repeat
// that after every change. The policies are then bound without lookups.
var errNeedsValues = errors.New("policy: a subquery needs the values of a nested one")

// collect determines the result of q, a subquery of a condition on t, and adds its Set.
func (b *binding) collect(t *catalog.Table, q *subquery) error {
	ends, err := b.ends(q.of)
	if err != nil {
		return err
	}
	if err := b.execute(t, q, ends); err != nil {
		return err
	}
	b.sets = append(b.sets, Set{Table: q.of, Columns: q.columns, Where: q.whereOrNil(), read: q, ends: ends, changes: b.changes.Count(q.of)})
	if b.past != nil && b.isolation != nil {
		return b.rewindToSnapshot(q, ends)
	}
	if b.past != nil {
		return b.rewind(q, ends)
	}
	return nil
}

// execute reads the result of q, or gives q a lookup.
func (b *binding) execute(t *catalog.Table, q *subquery, ends []log.Offset) error {
	if err := q.plan(); err != nil {
		return err
	}
	lookup, nested := b.newLookup(t, q, ends), hasLookup(q.where)
	q.keyed = lookup != nil
	looksUp := b.looksUp && q.keyed
	wasLarge := len(b.sets) < len(b.previous) && b.previous[len(b.sets)].read.lookup != nil
	if !looksUp || !nested && !wasLarge {
		if done, err := b.scanFew(q); done || err != nil {
			return err
		}
	}
	switch {
	case looksUp:
		q.lookup, q.found = lookup, newFound()
		return nil
	case nested:
		return errNeedsValues
	case q.keyed && b.narrow(t, q):
		if err := q.plan(); err != nil {
			return err
		}
		if done, err := b.scanFew(q); done || err != nil {
			return err
		}
	}
	return b.readShared(q, ends)
}

func (q *subquery) whereOrNil() expr.Node {
	if isTruth(q.where, true) {
		return nil
	}
	return q.where
}

// plan compiles the condition of q and chooses the path to its rows.
func (q *subquery) plan() (err error) {
	if q.filter, err = expr.CompileWhere(q.whereOrNil(), q.of.Fields()); err != nil {
		return err
	}
	q.partial = predicate.Repeated(q.of, q.where)
	q.path = access.To(predicate.Filtered(q.of, q.filter, "").Extend(q.partial), nil)
	if q.path.Keys == nil && contains(q.where, isProbe) && !hasLookup(q.where) {
		q.path = access.To(predicate.Of(q.of, all(withLists(q.where)), "").Extend(q.partial), nil)
	}
	return nil
}

// narrow restricts q to the values that the rows given to Among can have, and reports whether it
// did. This can only hide other rows, because q is not strict.
func (b *binding) narrow(t *catalog.Table, q *subquery) (narrowed bool) {
	if q.strict || b.depth > 1 {
		return false
	}
	for i, value := range q.values {
		place := placeOf(t, value)
		if at := slices.IndexFunc(b.among, func(in expr.In) bool { return place >= 0 && placeOf(t, in.X) == place }); at >= 0 {
			q.where, narrowed = all([]expr.Node{q.where, expr.In{X: q.columns[i], List: b.among[at].List}}), true
		}
	}
	return narrowed
}

// placeOf returns the index of n in the schema of t, or -1 if n is not a column.
func placeOf(t *catalog.Table, n expr.Node) int {
	c, _ := n.(expr.Column)
	place, ok := t.Schema().Column(c.Name)
	if !ok {
		return -1
	}
	return place
}

// ends returns where the partitions of a table end in the view.
func (b *binding) ends(t *catalog.Table) ([]log.Offset, error) {
	if err := b.view.CheckReadable(t); err != nil {
		return nil, err
	}
	ends := make([]log.Offset, t.Partitions)
	for i := range ends {
		var err error
		if ends[i], err = b.view.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)}); err != nil {
			return nil, err
		}
	}
	return ends, nil
}

// scanFew reads the result of q from the view. It reports false if that takes over maxEager rows.
func (b *binding) scanFew(q *subquery) (done bool, err error) {
	oneSuffices := len(q.programs) == 0 && b.past == nil // rewind needs the number of rows
	err = b.scan(q, func() bool { return q.looked > maxEager || oneSuffices && q.found.rows > 0 })
	return q.looked <= maxEager, err
}

// scan reads the result of q from the view, until stop returns true.
func (b *binding) scan(q *subquery, stop func() bool) error {
	q.found, q.looked = newFound(), 0
	defer func() { b.rowsRead.Add(int64(q.looked)) }()
	for row, err := range b.changes.Rows(q.path, b.view, false) {
		if err != nil {
			return err
		}
		if err := q.take(&row.Row, 1); err != nil || stop() {
			return err
		}
		if q.looked%256 == 0 && b.ctx.Err() != nil {
			return b.ctx.Err()
		}
	}
	return nil
}

// take adds a matching row to the result if rows is 1, and removes it if rows is -1.
func (q *subquery) take(row datum.Row, rows int) error {
	q.looked += rows
	if ok, err := q.matches(row); err != nil || !ok {
		return err
	}
	values, ok, err := q.valuesOf(row)
	switch {
	case err != nil:
		return err
	case ok:
		q.found.add(keyOf(values), rows)
	default:
		q.found.nulls += rows
		q.found.rows += rows
	}
	return nil
}
