package exec

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/readset"
)

// Most results are the ordered union of what a query makes of each row of one table, the driver. Each such
// row then has a part of the result and of the reads, which a live query can compute again by itself.

// Subset restricts an execution to some parts.
type Subset struct {
	Driver int // see Parts
	Parts  []string
}

// Parts describes the result of an execution that was divided. That result ignores OFFSET, and has a reserve
// of rows beyond LIMIT. With a Subset, it has the rows of one part after another.
type Parts struct {
	Driver  int      // its index in plan.Query.Scans
	Origins []Origin // one for each row
	Compare func(a, b []datum.Value) int

	Skip, End int  // the rows from Skip to End, if there are as many, are those of the query
	Limited   bool // it has LIMIT or OFFSET
	Truncated bool // there may be further rows
}

// Origin tells where a row belongs.
type Origin struct {
	Part  string
	Order []datum.Value // the values of ORDER BY
}

// division is how a tree of operators is divided.
type division struct {
	driver *scan
	limit  *plan.Limit // may be nil
	order  ordering
}

const (
	dividedFactor  = 10 // multiplies the rows and steps, because they are rarely needed again
	spansPerOutput = 20 // that such an execution may leave to be watched, beyond maxRows
)

var errOtherDriver = &Fallback{Reason: "its plan has changed"}

// partColumn follows the columns of the query in the frame. It has the current part.
func partColumn(q *plan.Query) plan.Column { return plan.Column(len(q.Fields)) }

// divide returns the division of a tree, or nil. It makes the operators keep the part of each row.
func (p *planner) divide(root *estimate) *division {
	d := new(division)
	n := belowProjections(p.Root)
	if l, ok := n.Op.(*plan.Limit); ok {
		d.limit, n = l, belowProjections(n.Inputs[0])
	}
	var order []plan.Order
	if s, ok := n.Op.(*plan.Sort); ok {
		order = s.Order
	}
	carriers, ok := p.findDriver(d, root.op, order)
	if !ok || root.one || len(d.driver.Table.Schema().Key) == 0 && slices.ContainsFunc(carriers, isGrouper) {
		return nil
	}
	part := partColumn(p.Query)
	for _, op := range carriers {
		switch op := op.(type) {
		case *sorter:
			op.columns = append(op.columns, part)
		case *grouper:
			op.keys = append(op.keys, part)
		}
	}
	for _, s := range p.lazy {
		if s != nil && len(s.reads) > 0 { // each part has its own reads
			s.reads = append(s.reads, part)
		}
	}
	d.order, d.driver.drives, d.driver.alone = p.ordering(order), true, false
	if d.driver.stream != nil { // its rows arrive in the order of their parts, which sorts keep among ties
		d.order = append(d.order, sortKey{plan.Order{Column: part}, datum.Compare})
	}
	return d
}

func isGrouper(op operator) bool {
	_, ok := op.(*grouper)
	return ok
}

func belowProjections(n *plan.Node) *plan.Node {
	for {
		switch n.Op.(type) {
		case *plan.Project, *plan.Barrier:
			n = n.Inputs[0]
		default:
			return n
		}
	}
}

// findDriver sets d.driver, and returns the operators above it that buffer rows.
func (p *planner) findDriver(d *division, op operator, order []plan.Order) (carriers []operator, ok bool) {
	for {
		switch o := op.(type) {
		case *project, *filter, *membership:
		case *limit:
			if o.Limit != d.limit {
				return nil, false
			}
		case *sorter:
			if !slices.EqualFunc(o.order, order, func(a sortKey, b plan.Order) bool { return a.Order == b }) || o.limit != nil && o.limit != d.limit {
				return nil, false
			}
			carriers = append(carriers, op)
		case *grouper:
			carriers = append(carriers, op)
		case *loop:
			if op = o.outer; o.single {
				op = o.inner
			}
			continue
		case *scan:
			d.driver = o
			return carriers, !slices.ContainsFunc(carriers, func(c operator) bool { return !p.keepsApart(c, o) })
		default:
			return nil, false
		}
		_, in := op.describe()
		op = in[0]
	}
}

// keepsApart reports whether an operator combines no two rows of a scan.
func (p *planner) keepsApart(op operator, s *scan) bool {
	g, groups := op.(*grouper)
	key := s.Table.Schema().Key
	if s.Table.Kind == catalog.User && p.env.User != "" {
		key = key[1:]
	}
	return !groups || s.stream == nil && len(g.keys) > 0 && !slices.ContainsFunc(key, func(place int) bool { return !slices.Contains(g.keys, s.Columns[place]) })
}

// part returns the current part, which is empty for work that all of them need.
func (x *run) part() string {
	if v := x.frame[len(x.frame)-1]; !v.IsNull() {
		return v.Str()
	}
	return ""
}

// setPart changes the current part, and returns the previous one.
func (x *run) setPart(part string) (previous string) {
	previous, x.frame[len(x.frame)-1] = x.part(), datum.TextOf(part)
	return previous
}

// runDivided runs a tree that has a division.
func (x *run) runDivided(d *division) error {
	skip, end, err := x.counts(d.limit)
	if err != nil {
		return err
	}
	parts := &Parts{Driver: slices.Index(x.query.Scans, d.driver.Scan), Compare: d.order.compare, Skip: skip, End: end, Limited: d.limit != nil}
	x.result.Parts, x.Reads[d.driver.Scan].Drives = parts, true
	output := func() error {
		o := Origin{Part: x.part(), Order: make([]datum.Value, len(d.order))}
		for i, key := range d.order {
			o.Order[i] = x.frame[key.Column].Clone()
		}
		parts.Origins = append(parts.Origins, o)
		return x.output()
	}
	if x.Only == nil {
		err := x.tree.root.op.run(x, output)
		parts.Truncated = len(parts.Origins) >= withReserve(skip, end)
		return cmp.Or(err, x.checkSpans())
	}
	if x.Only.Driver != parts.Driver {
		return errOtherDriver
	}
	for _, x.selected = range x.Only.Parts {
		x.setPart("")
		if err := x.tree.root.op.run(x, output); err != nil {
			return err
		}
	}
	return nil
}

// withReserve returns the number of rows that a divided execution produces for a window. The further ones
// replace rows that leave it.
func withReserve(skip, end int) int { return end + 1 + (end-skip)/8 }

// checkSpans fails if watching the reads would cost much more than the result.
func (x *run) checkSpans() error {
	spans := 0
	for _, r := range x.Reads {
		for _, s := range r.Spaces {
			spans += len(s.Spans)
		}
	}
	if (x.steps > liveSteps || x.result.Read > maxRows) && spans > maxRows+spansPerOutput*len(x.result.Parts.Origins) {
		return errSteps
	}
	return nil
}

// drive is run for the driver.
func (s *scan) drive(x *run, emit func() error) error {
	defer x.setPart("")
	if s.stream != nil {
		return s.driveStream(x, emit)
	}
	if x.Only == nil {
		return s.find(x, emit)
	}
	partition, key := readset.RowOf(x.selected)
	x.Reads[s.Scan].For(x.selected).AddKey(key) // the row may have left the ranges of the whole execution
	return s.yieldKey(x, partition, key, emit)
}

// enter makes the part of a row the current one if s is the driver.
func (s *scan) enter(x *run, row *access.Row) {
	if s.drives {
		x.setPart(readset.PartOf(row.Partition, row.Key))
	}
}
