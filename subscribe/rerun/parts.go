package rerun

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/subscribe/result"
)

// parts holds the rows of a divided execution, so that those of single parts can be replaced. It passes from
// each version to the next, and belongs to whoever runs the query.
type parts struct {
	driver    int
	skip, end int // see exec.Parts
	compare   func(a, b *result.ListRow) int
	byText    bool // the query has no order and no limit, so the rows are sorted by their text

	rows   []*result.ListRow            // sorted; it is shared with contents, and therefore replaced as a whole
	bound  *result.ListRow              // later rows are unknown; nil: there are none
	byPart map[string][]*result.ListRow // in the same order
	bytes  int
	most   int // the weight from which the whole query runs again, to forget the parts that have left
}

// newParts takes the rows of a whole execution.
func newParts(of *exec.Parts, c *collector, ordered bool) *parts {
	p := &parts{driver: of.Driver, skip: of.Skip, end: of.End, rows: c.Rows, bytes: c.bytes, byText: !ordered && !of.Limited}
	p.byPart = groupByPart(of, c.Rows)
	order := of.Compare
	if p.compare = func(a, b *result.ListRow) int { return order(a.Order, b.Order) }; p.byText {
		p.compare = compareText
		slices.SortFunc(p.rows, compareText)
	}
	if of.Truncated {
		p.bound = p.rows[len(p.rows)-1]
	}
	return p
}

func groupByPart(of *exec.Parts, rows []*result.ListRow) map[string][]*result.ListRow {
	all := make(map[string][]*result.ListRow, len(rows))
	for i, o := range of.Origins {
		rows[i].Order, all[o.Part] = o.Order, append(all[o.Part], rows[i])
	}
	return all
}

// window returns the rows of the query among some that p could hold.
func (p *parts) window(rows []*result.ListRow) []*result.ListRow {
	return rows[min(p.skip, len(rows)):min(p.end, len(rows))]
}

// patch is the change of some parts.
type patch struct {
	byPart map[string][]*result.ListRow // has all of them
	rows   []*result.ListRow            // the new value of parts.rows
	bytes  int

	removed []int // indexes in parts.rows
	added   []placedRows
}

// placedRows are rows that compare equal, and the index in parts.rows before which they belong.
type placedRows struct {
	rows     []*result.ListRow
	at       int
	replaces bool // the part has had such rows there
}

// prepare returns the patch for the new rows of some parts, or nil if the whole query has to run. That is
// the case if the reserve is exhausted, or if the order does not tell where a row belongs.
func (p *parts) prepare(names []string, of *exec.Parts, rows []*result.ListRow) *patch {
	x := &patch{byPart: groupByPart(of, rows), bytes: p.bytes}
	for _, name := range names {
		first := len(x.removed)
		for _, r := range p.byPart[name] {
			at, _ := slices.BinarySearchFunc(p.rows, r, p.compare)
			x.removed, x.bytes = append(x.removed, at+slices.Index(p.rows[at:], r)), x.bytes-len(r.JSON)-limitedOverhead
		}
		kept, ok := p.place(x, x.byPart[name], x.removed[first:])
		if !ok {
			return nil
		}
		x.byPart[name] = kept
	}
	slices.Sort(x.removed)
	slices.SortFunc(x.added, func(a, b placedRows) int { return cmp.Or(cmp.Compare(a.at, b.at), p.compare(a.rows[0], b.rows[0])) })
	for i := 1; i < len(x.added) && !p.byText; i++ {
		if a, b := x.added[i-1], x.added[i]; !a.replaces && p.compare(a.rows[0], b.rows[0]) == 0 {
			return nil
		}
	}
	if x.rows = x.merge(p.rows); p.bound != nil && len(x.rows) < p.end {
		return nil
	}
	return x
}

// place adds the new rows of a part to x, and returns those that p keeps. former has the indexes of its rows so far.
func (p *parts) place(x *patch, rows []*result.ListRow, former []int) (kept []*result.ListRow, ok bool) {
	if p.byText {
		slices.SortFunc(rows, compareText)
	}
	former = slices.Sorted(slices.Values(former))
	for len(rows) > 0 && (p.bound == nil || p.compare(rows[0], p.bound) <= 0) {
		n := 1
		for n < len(rows) && p.compare(rows[0], rows[n]) == 0 {
			n++
		}
		for len(former) > 0 && p.compare(p.rows[former[0]], rows[0]) < 0 {
			former = former[1:]
		}
		at, tied := slices.BinarySearchFunc(p.rows, rows[0], p.compare)
		replaces := len(former) > 0 && p.compare(p.rows[former[0]], rows[0]) == 0
		if replaces {
			at = former[0]
		} else if !p.byText && (tied || p.bound != nil && p.compare(rows[0], p.bound) == 0) {
			return nil, false
		}
		for i, r := range rows[:n] {
			if x.bytes += len(r.JSON) + limitedOverhead; replaces && i < len(former) && p.isSame(p.rows[former[i]], r) {
				rows[i] = p.rows[former[i]] // result.List.Diff then skips it
			}
		}
		x.added, kept, rows = append(x.added, placedRows{rows[:n], at, replaces}), append(kept, rows[:n]...), rows[n:]
	}
	return kept, true
}

func (p *parts) isSame(a, b *result.ListRow) bool {
	return p.compare(a, b) == 0 && compareText(a, b) == 0
}

// merge returns rows with the changes of x.
func (x *patch) merge(rows []*result.ListRow) []*result.ListRow {
	size := len(rows) - len(x.removed)
	for _, a := range x.added {
		size += len(a.rows)
	}
	out, next, removed := make([]*result.ListRow, 0, size), 0, x.removed
	copyUpTo := func(end int) {
		for ; len(removed) > 0 && removed[0] < end; removed = removed[1:] {
			out, next = append(out, rows[next:removed[0]]...), removed[0]+1
		}
		out, next = append(out, rows[next:end]...), end
	}
	for _, a := range x.added {
		copyUpTo(a.at)
		out = append(out, a.rows...)
	}
	copyUpTo(len(rows))
	return out
}

func (p *parts) apply(x *patch) {
	p.rows, p.bytes = x.rows, x.bytes
	for name, rows := range x.byPart {
		if p.byPart[name] = rows; len(rows) == 0 {
			delete(p.byPart, name)
		}
	}
}
