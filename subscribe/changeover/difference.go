package changeover

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/scan"
)

// differencePart is one scan of a difference.
type differencePart struct {
	scan          *scan.Table
	left, entered bool // look for rows that only the first, or only the second, query matches
}

// difference returns scans of the rows that may match only one of two queries on t that differ in
// visibility. They use the primary key or an index if possible, and may also return other rows. If
// allOfNow is set, they also look for entered rows among those that both queries match.
func difference(s *scan.Scanner, v *materializer.View, t *catalog.Table, before, now *compiled.Query, allOfNow bool) (parts []differencePart) {
	add := func(p []*access.Path, left, entered bool) {
		if p != nil {
			parts = append(parts, differencePart{s.Table(v, p...), left, entered})
		}
	}
	shown, shows := expr.Conjuncts(before.Visibility().Policy), expr.Conjuncts(now.Visibility().Policy)
	left, entered := scan.PathsTo(v, t, before, without(shown, shows)), scan.PathsTo(v, t, now, without(shows, shown))
	if allOfNow {
		entered = scan.PathsTo(v, t, now, shows)
	}
	for _, p := range [][]*access.Path{left, entered} {
		if !access.AreLimited(p) {
			add(p, true, true)
			return parts
		}
	}
	add(left, true, false)
	add(entered, false, true)
	return parts
}

// without returns conditions that are true wherever shown is true and hidden is not. If the two
// differ only in the result of one subquery, it omits the values that both have. For example, these
// are the rooms that a caller neither enters nor leaves.
func without(shown, hidden []expr.Node) []expr.Node {
	if len(shown) != len(hidden) {
		return shown
	}
	place := -1
	for i := range shown {
		if compiled.TextOf(shown[i]) == compiled.TextOf(hidden[i]) {
			continue
		}
		if place >= 0 {
			return shown
		}
		place = i
	}
	if place < 0 {
		return shown
	}
	less := slices.Clone(shown)
	a, ok := shown[place].(expr.In)
	b, too := hidden[place].(expr.In)
	if !ok || !too || a.Not || b.Not || compiled.TextOf(a.X) != compiled.TextOf(b.X) {
		less[place] = policy.Except(shown[place], hidden[place])
		return less
	}
	both := make(map[string]bool, len(b.List))
	for _, v := range b.List {
		both[compiled.TextOf(v)] = true
	}
	a.List = slices.DeleteFunc(slices.Clone(a.List), func(v expr.Node) bool { return both[compiled.TextOf(v)] })
	less[place] = a
	if len(a.List) == 0 {
		less[place] = expr.Literal{Value: datum.BoolOf(false)}
	}
	return less
}
