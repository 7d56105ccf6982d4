package read

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/references"
)

// scan is a use of a table's view in a query. Data files whose bounds show that no row fulfils the
// condition need not be read.
type scan struct {
	table *catalog.Table
	view  string // name of the view
	at    int    // byte in the edit's text at which the name begins
	full  bool   // the view has the system columns too
	past  bool   // the view shows the past
	// listed means that the scan is in a select list. It can then only be replaced by another name,
	// not by a subquery, because DuckDB names the column after its text.
	listed bool
	where  expr.Node
	reads  *columnReads
	// extents are those of the table if the query reads its own digits. fullForDigits tells that nothing else
	// needs the full view.
	extents       extent.Table
	fullForDigits bool
	// If barrier is set, this is no use of a table but a place at which a view begins or ends.
	barrier *barrier
}

// scanOf returns the scan for the reference r to table t, which the query reads from view.
func (p *planner) scanOf(r *references.Table, t *catalog.Table, view string) scan {
	s := scan{table: t, view: view, full: p.full, listed: r.Listed, reads: p.reads[r]}
	for _, c := range r.Where {
		if name, ok := columnIn(r, t, c.Column); ok {
			s.where = both(s.where, c.On(name))
		}
	}
	return s
}

// shifted returns scans whose text now begins by bytes later.
func shifted(scans []scan, by int) []scan {
	out := slices.Clone(scans)
	for i := range out {
		out[i].at += by
	}
	return out
}

// scans returns the scans in the sql of a view's plan. It puts the literals of the view's text into
// their conditions, because the query that uses the view has another text.
func (p *Plan) scans(listed bool) []scan {
	var out []scan
	grown := 0
	for _, e := range p.edits {
		for _, s := range shifted(e.scans, e.at+grown) {
			s.listed = s.listed || listed
			if where, ok := p.withLiterals(s.where); ok {
				s.where = where
			} else {
				s.where = nil
			}
			out = append(out, s)
		}
		grown += len(e.with) - (e.end - e.at)
	}
	return out
}

// columns returns the names of the columns of the scan's view.
func (s *scan) columns() []string {
	if s.full {
		return duck.FullColumns(s.table)
	}
	return duck.VisibleColumns(s.table)
}

func both(a, b expr.Node) expr.Node {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	return expr.Binary{Op: "AND", L: a, R: b}
}

// columnIn returns the column of t, which r refers to, with a name as written in the query. ok is
// false if the name is not that of a column of t.
func columnIn(r *references.Table, t *catalog.Table, written []string) (string, bool) {
	last := len(written) - 1
	if last > 0 && !strings.EqualFold(written[last-1], cmp.Or(r.Alias, r.Name)) {
		return "", false
	}
	for _, c := range t.Schema().Columns {
		if !c.Hidden && strings.EqualFold(c.Name, written[last]) {
			return c.Name, true
		}
	}
	return "", false
}

// scanned says how many of a table's data files a scan reads.
type scanned struct {
	table *catalog.Table
	duck.Pruned
}

// over returns the plan for a snapshot. Tables that the transaction has changed are read with these
// changes. Of other tables, data files that cannot have a row of the result are left out.
func (p *Plan) over(ctx context.Context, c *call.Call, snap *snapshot, changes *access.Pending) (*Plan, []scanned, error) {
	q := *p
	q.edits = slices.Clone(p.edits)
	changed := false
	var told []scanned
	for i := range q.edits {
		e := &q.edits[i]
		var with strings.Builder
		from := 0
		for _, s := range e.scans {
			if s.barrier != nil {
				if err := s.barrier.checkPast(snap.catalog, c.Caller); err != nil {
					return nil, nil, err
				}
				text := p.barrierText(c, snap, s)
				with.WriteString(e.with[from:s.at] + text)
				from, changed = s.at, changed || text != ""
				continue
			}
			var source string
			var err error
			if s.past {
				source = "" // it has no files of its own
			} else if changes.Has(s.table) || s.table.IsPrivate() || snap.IsRewound(s.table) {
				if source, err = p.showChanges(ctx, c, snap, s, changes); err != nil {
					return nil, nil, err
				}
			} else if source, err = p.matches(ctx, c, snap, s); err != nil {
				return nil, nil, err
			} else if source == "" && s.table.ID >= catalog.FirstUserTable {
				var pruned duck.Pruned
				if source, pruned, err = p.prune(ctx, c, snap, s); err != nil {
					return nil, nil, err
				}
				told = append(told, scanned{s.table, pruned})
			}
			if source, err = p.filteredSource(ctx, c, snap, s, source); err != nil {
				return nil, nil, err
			}
			if source, err = s.masked(ctx, c, snap, source); err != nil {
				return nil, nil, err
			}
			if source != "" {
				with.WriteString(e.with[from:s.at] + source)
				from = s.at + len(s.view)
				changed = true
			}
		}
		e.with = with.String() + e.with[from:]
	}
	if !changed {
		return p, told, nil
	}
	return &q, told, q.apply()
}

// prune returns what a scan reads instead of the table's view, or "" if it reads the view.
func (p *Plan) prune(ctx context.Context, c *call.Call, snap *snapshot, s scan) (string, duck.Pruned, error) {
	if !s.listed {
		return snap.Prune(ctx, s.table.ID, s.full, p.filter(c, snap.policies, s).Match)
	}
	source, pruned, err := snap.Prune(ctx, s.table.ID, s.full, func(datafile.Bounds) bool { return true })
	if err == nil && source != "" {
		source, err = snap.Name(ctx, s.table.ID, source)
	}
	return source, pruned, err
}

// filter returns the filter for the row groups that a scan has to read, given the literals and
// parameters of a request. If the condition cannot be evaluated, the scan reads all row groups.
func (p *Plan) filter(c *call.Call, policies boundPolicies, s scan) predicate.Filter {
	where := both(policies.condition(s), p.condition(c, s))
	return predicate.Of(s.table, where, c.Restricted()).Filter()
}

// condition returns the condition of a scan with the literals and parameters of a request, or nil if
// it cannot be evaluated.
func (p *Plan) condition(c *call.Call, s scan) expr.Node {
	where, known := p.withLiterals(s.where)
	hidden := p.hidesTime(where)
	where, err := c.Fix(c.Widen(where, s.table.Fields()))
	if !known || hidden || err != nil {
		return nil
	}
	return where
}

// showChanges returns the view that shows the table of a scan with the changes of a transaction. It
// leaves out the changes of rows that the conditions of all scans of the table rule out.
func (p *Plan) showChanges(ctx context.Context, c *call.Call, snap *snapshot, of scan, changes *access.Pending) (string, error) {
	view, err := snap.Show(ctx, of.table, of.full, func() (iter.Seq[row.Change], error) {
		var paths []*access.Path
		for _, e := range p.edits {
			for _, s := range e.scans {
				if s.table != of.table {
					continue
				}
				where := p.condition(c, s)
				if snap.shared || snap.IsRewound(s.table) { // an insert may replace a row that only the rewound table has
					where = nil
				}
				paths = append(paths, access.To(predicate.Of(s.table, where, c.Restricted()), nil))
			}
		}
		return changes.Changes(of.table, paths)
	})
	return view, cmp.Or(err, changes.Err())
}

// hidesTime reports whether a condition has a function such as current_date, whose name a column of
// the query's tables has too: DuckDB then reads the column.
func (p *Plan) hidesTime(where expr.Node) bool {
	hides := false
	expr.Rewrite(where, func(n expr.Node) expr.Node {
		if call, ok := n.(expr.Call); ok && len(call.Args) == 0 {
			hides = hides || slices.ContainsFunc(p.Tables, func(t *catalog.Table) bool {
				_, ok := t.Schema().Column(call.Name)
				return ok
			})
		}
		return n
	})
	return hides
}

// withLiterals puts the literals of the plan's text into a condition. ok is false if the text has
// something other than a literal in one of these places.
func (p *Plan) withLiterals(where expr.Node) (out expr.Node, ok bool) {
	ok = true
	out = expr.Rewrite(where, func(n expr.Node) expr.Node {
		if param, isParam := n.(expr.Param); isParam && param.Number < 0 {
			v, known := parse.LiteralAt(p.Text, p.literals[-param.Number-1])
			ok = ok && known
			return expr.Literal{Value: v}
		}
		return n
	})
	return out, ok
}
