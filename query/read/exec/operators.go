package exec

import (
	"cmp"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

type project struct {
	in operator
	*plan.Project
}

func (p *project) describe() (string, []operator) { return "", []operator{p.in} }

func (p *project) run(x *run, emit func() error) error {
	return p.in.run(x, func() error {
		v, err := x.eval(p.Value)
		if err = cmp.Or(err, x.reserve(v.Size()-valueBytes)); err != nil {
			return err
		}
		x.frame[p.Column] = v
		return emit()
	})
}

type generate struct {
	in operator
	*plan.Generate
}

func (g *generate) describe() (string, []operator) { return "", []operator{g.in} }

func (g *generate) run(x *run, emit func() error) error {
	return g.in.run(x, func() error {
		x.frame[g.Column] = g.Next()
		return emit()
	})
}

type filter struct {
	in         operator
	conditions []*plan.Scalar
}

func (f *filter) describe() (string, []operator) { return "", []operator{f.in} }

func (f *filter) run(x *run, emit func() error) error {
	return f.in.run(x, func() error {
		if ok, err := x.holds(f.conditions...); !ok {
			return err
		}
		return emit()
	})
}

type values struct{ *plan.Values }

func (values) describe() (string, []operator) { return "values", nil }

func (v values) run(x *run, emit func() error) error {
	for _, row := range v.Rows {
		err := x.step(1)
		for i := 0; err == nil && i < len(row); i++ {
			x.frame[v.Columns[i]], err = x.eval(row[i])
			err = cmp.Or(err, x.reserve(x.frame[v.Columns[i]].Size()))
		}
		if err == nil {
			err = emit()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type unnest struct{ *plan.Unnest }

func (unnest) describe() (string, []operator) { return "list", nil }

func (u unnest) run(x *run, emit func() error) error {
	lists, width, length := make([][]datum.Value, len(u.Lists)), len(u.Columns)/len(u.Lists), 0
	for i, s := range u.Lists {
		list, err := x.eval(s)
		if err = cmp.Or(err, x.reserve(list.Size())); err != nil {
			return err
		} else if !list.IsNull() {
			lists[i], length = list.List(), max(length, len(list.List()))
		}
	}
	for at := 0; at < length; at += width {
		for i, c := range u.Columns {
			x.frame[c] = datum.Value{}
			if list := lists[i/width]; at < len(list) {
				x.frame[c] = list[at+i%width]
			}
		}
		if err := cmp.Or(emit(), x.step(1)); err != nil {
			return err
		}
	}
	return nil
}

type limit struct {
	in operator
	*plan.Limit
	keepsOffset bool // a later operator skips those rows
}

func (l *limit) describe() (string, []operator) { return "limit", []operator{l.in} }

// unlimited is more than any execution can produce.
const unlimited = math.MaxInt32

// window returns the number of rows to skip, and the number after which to stop. l may be nil.
func (x *run) window(l *plan.Limit) (skip, end int, err error) {
	skip, end, err = x.counts(l)
	if d := x.tree.division; d != nil && l != nil && l == d.limit {
		return 0, withReserve(skip, end), err
	}
	return skip, end, err
}

// counts is window as the query states it.
func (x *run) counts(l *plan.Limit) (skip, end int, _ error) {
	switch l {
	case nil:
		return 0, unlimited, nil
	case oneRow:
		return 0, 1, nil
	}
	counts := [2]int{0, unlimited}
	for i, s := range [2]*plan.Scalar{l.Offset, l.Count} {
		switch v, err := x.eval(s); {
		case err != nil, !v.IsNull() && v.Int() < 0:
			return 0, 0, errExpression
		case !v.IsNull():
			counts[i] = int(min(v.Int(), unlimited))
		}
	}
	return counts[0], counts[0] + counts[1], nil
}

func (l *limit) run(x *run, emit func() error) error {
	skip, end, err := x.window(l.Limit)
	if err != nil || skip == end {
		return err
	}
	n := 0
	return x.until(l.in, func() (bool, error) {
		n++
		if n <= skip && !l.keepsOffset {
			return false, nil
		}
		return n == end, emit()
	})
}

type distinct struct {
	in   operator
	keys []plan.Column
}

func (d *distinct) describe() (string, []operator) { return "distinct", []operator{d.in} }

func (d *distinct) run(x *run, emit func() error) error {
	var seen counter
	return d.in.run(x, func() error {
		if before, err := seen.add(x, d.keys, 1); before > 0 || err != nil {
			return err
		}
		return emit()
	})
}

// counter counts equal values of some columns.
type counter struct {
	counts map[string]int
	key    []byte
}

// add adds n to the count of the current values, and returns the previous count.
func (c *counter) add(x *run, columns []plan.Column, n int) (int, error) {
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	c.key = x.appendKey(c.key[:0], columns)
	before := c.counts[string(c.key)]
	c.counts[string(c.key)] = before + n
	return before, x.reserve(len(c.key) + valueBytes)
}

// membership filters by = ANY with a binary search. The expression would compare each row with each
// element.
type membership struct {
	in operator
	*plan.Membership
	lazy bool // it has a subquery, which only runs if there is a row
}

func (m *membership) describe() (string, []operator) { return "", []operator{m.in} }

// values returns the sorted list.
func (m *membership) values(x *run) ([]datum.Value, error) {
	if values, known := x.lists[m]; known {
		return values, nil
	}
	defer x.setPart(x.setPart(""))
	values, err := x.valuesOf(m.Among)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(values, compareKeys)
	if x.lists == nil {
		x.lists = map[*membership][]datum.Value{}
	}
	x.lists[m] = values
	return values, nil
}

func (m *membership) run(x *run, emit func() error) error {
	if !m.lazy {
		if _, err := m.values(x); err != nil {
			return err
		}
	}
	return m.in.run(x, func() error {
		values, err := m.values(x)
		if err != nil {
			return err
		}
		v, err := x.eval(m.Value)
		if v.IsNull() {
			return err
		}
		if _, found := slices.BinarySearchFunc(values, v, compareKeys); !found {
			return nil
		}
		return emit()
	})
}
