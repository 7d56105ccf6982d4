package policy

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// lookup is an expr.ProbeSet that reads the rows of a subquery by key or index when it is asked.
// It answers for the moment at which the policies were bound: it counts the current rows with a
// tuple, and subtracts those that the log has added since. A Bound therefore holds no view open.
type lookup struct {
	engine  *shared
	changes *access.Pending // nil unless the transaction had written to the table
	fixed   expr.Filter     // the subquery's conditions on other columns of the key or index

	mu      sync.Mutex
	since   subquery     // its result has the changes between the binding and ends
	ends    []log.Offset // of the table's partitions
	answers map[string]bool
}

const (
	// freeAnswers is the number of answers that a lookup caches without counting them.
	freeAnswers = 64
	// logTimeout bounds the wait for the log to publish a change that the state has.
	logTimeout = 10 * time.Second
)

// newLookup returns a lookup for q, a subquery of a condition on t. It returns nil if no key or
// index fits, or if other rows than those with the tuple can affect the outcome.
func (b *binding) newLookup(t *catalog.Table, q *subquery, ends []log.Offset) *lookup {
	if !q.probes || len(q.certain) > 0 || q.of.IsPrivate() {
		return nil
	}
	places := make([]int, len(q.columns))
	for i, c := range q.columns {
		places[i] = placeOf(q.of, c)
	}
	if slices.Contains(places, -1) || q.strict && !q.exists && (!isNotNull(q.of, q.columns[0]) || !isNotNull(t, q.values[0])) {
		return nil
	}
	prefix := bestPrefix(predicate.Filtered(q.of, q.filter, "").Extend(q.partial), places)
	if prefix == nil {
		return nil
	}
	l := &lookup{engine: b.shared, since: *q, ends: slices.Clone(ends), answers: map[string]bool{}}
	l.since.found = newFound()
	if b.changes.Has(q.of) {
		l.changes = b.changes
	}
	for _, p := range q.filter { // other conditions could lead to an index that ignores the tuple
		if limit := p.Limit(); limit != nil && slices.Contains(prefix, limit.Column) && !slices.Contains(places, limit.Column) {
			l.fixed = append(l.fixed, p)
		}
	}
	return l
}

func isNotNull(t *catalog.Table, n expr.Node) bool {
	place := placeOf(t, n)
	return place >= 0 && t.Schema().Columns[place].NotNull
}

// bestPrefix returns the most leading columns of a key or index that are among places or have one
// value in rows. At least one is among places; otherwise the result is nil.
func bestPrefix(rows *predicate.Rows, places []int) (best []int) {
	t := rows.Table
	probed := func(place int) bool { return slices.Contains(places, place) }
	open := func(place int) bool {
		c := rows.Column(place)
		return !probed(place) && (c == nil || !c.Listed || len(c.Values) != 1)
	}
	consider := func(columns []int) {
		if n := slices.IndexFunc(columns, open); n >= 0 {
			columns = columns[:n]
		}
		if len(columns) > len(best) && slices.ContainsFunc(columns, probed) {
			best = columns
		}
	}
	consider(t.Schema().Key)
	for _, of := range rows.Indexes() {
		if ix := rows.Index(of); ix.Requires == nil && (t.KeyByID(ix.ID) == nil || !slices.ContainsFunc(ix.Places, open)) {
			consider(ix.Places)
		}
	}
	return best
}

// hasLookup reports whether evaluating n may read a table.
func hasLookup(n expr.Node) bool {
	return contains(n, func(n expr.Node) bool {
		probe, _ := n.(expr.Probe)
		_, is := probe.Set.(*lookup)
		return is
	})
}

// Name implements expr.ProbeSet.
func (l *lookup) Name() string { return fmt.Sprintf("lookup_%p", l) }

// Contains implements expr.ProbeSet.
func (l *lookup) Contains(tuple []datum.Value) (bool, error) {
	key := keyOf(tuple)
	l.mu.Lock()
	defer l.mu.Unlock()
	if answer, ok := l.answers[key]; ok {
		return answer, nil
	}
	v, err := l.engine.state.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	if v.CheckReadable(l.since.of) != nil { // catchUp subtracts the changes of the span too
		v = v.Physical()
	}
	t := v.Catalog().TableByID(l.since.of.ID) // with the indexes that the view has
	if t == nil || t.Schema().Version != l.since.of.Schema().Version || !l.catchUp(v) {
		return false, problem.New(problem.Serialization, "%s was changed while a policy was reading it", l.since.of.QualifiedName()).
			WithHint("try again")
	}
	answer, err := l.hasMore(v, t, tuple, l.since.found.count(key))
	if err != nil {
		return false, err
	}
	l.cache(key, answer)
	return answer, nil
}

// cache keeps an answer. A lookup that reads the changes of a transaction keeps all, because later
// changes must not alter an answer that a write relies on.
func (l *lookup) cache(key string, answer bool) {
	if len(l.answers) >= maxListed && l.changes == nil {
		clear(l.answers)
	}
	l.answers[key] = answer
	if len(l.answers) > freeAnswers && l.engine.answers.Add(1)%maxBoundValues == 0 {
		l.engine.forget()
	}
}

// catchUp adds the changes up to v to l.since, and reports whether that succeeded.
func (l *lookup) catchUp(v *materializer.View) bool {
	for i, from := range l.ends {
		p := log.Partition{Table: l.since.of.ID, ID: log.PartitionID(i)}
		if newest, err := l.engine.state.End(p); err == nil && newest == from { // faster than v.End
			continue
		}
		to, err := v.End(p)
		if err != nil || to < from || l.awaitLog(v) != nil {
			return false
		}
		q := l.since
		q.found.fork()
		if !l.engine.eachChange(p, from, to, func(c row.Change) bool {
			// The transaction's version of a row replaces the stored one.
			return l.changes.Changed(mutation.Address{Partition: p, Key: string(c.Key)}) || q.change(c.Old, -1) && q.change(c.New, 1)
		}) {
			return false
		}
		l.since, l.ends[i] = q, to
	}
	return true
}

func (l *lookup) awaitLog(v *materializer.View) error {
	ctx, cancel := context.WithTimeout(context.Background(), logTimeout)
	defer cancel()
	return l.engine.log.Wait(ctx, v.Position())
}

// hasMore reports whether more than n rows of t match the subquery and have a tuple.
func (l *lookup) hasMore(v *materializer.View, t *catalog.Table, tuple []datum.Value, n int) (bool, error) {
	equal := make(expr.Filter, len(tuple))
	for i, value := range tuple {
		var err error
		if equal[i], err = expr.CompileFilter(expr.Binary{Op: "=", L: l.since.columns[i], R: expr.Literal{Value: value}}, t.Fields()); err != nil {
			return false, err
		}
	}
	path, filter := access.To(predicate.Filtered(t, slices.Concat(equal, l.fixed), "").Extend(l.since.partial), nil), slices.Concat(equal, l.since.filter)
	for row, err := range l.changes.Rows(path, v, false) {
		if err != nil {
			return false, err
		}
		l.engine.rowsRead.Add(1)
		ok, err := filter.Match(&row.Row)
		if err != nil {
			return false, err
		}
		if ok {
			n--
		}
		if n < 0 {
			break
		}
	}
	return n < 0, nil
}
