package read

import (
	"context"
	"crypto/rand"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/references"
)

// This file gives DuckDB the own digits of plain NUMERIC values. If its tables have any, a query is planned
// again for their extents:
//
//   - A column with long values gets a scale that suits them, and views are translated for that scale.
//   - A column that the query returns as it is brings its digits in an additional result column.
//   - The functions with which PostgreSQL's dialect reads the digits of a column get its exact text.
//   - A write in Kalam's dialect fails if it computes with a value that this scale does not hold.

// digitsPlan is the part of a planner that concerns own digits.
type digitsPlan struct {
	extents   *extent.Set                         // nil for the declared types
	carries   bool                                // the result may have additional columns
	exposed   map[*references.Table][]*row.Column // the columns whose digits the text reads
	long      parse.LongColumns                   // of the stored query that is planned
	strict    bool                                // the query is that of a write in Kalam's dialect
	unrounded map[*references.Table][]string      // if so, the columns whose rounded values can reach the result
}

// carried is a result column whose digits are in an additional one.
type carried struct {
	place int
	typ   datum.Type
}

// exactPlan caches a result of Engine.withDigits.
type exactPlan struct {
	extents *extent.Set
	strict  bool
	plan    *Plan
}

// withDigits returns the plan with which DuckDB reads the present values of the tables of p.
func (e *Engine) withDigits(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (q *Plan, err error) {
	committed := e.Materializer.Extents()
	extents := changes.Extents(committed)
	if c.Names != nil && !p.hasSameExtents(c.Long, committed.Long()) {
		return nil, restart.ErrCatalogChanged
	}
	strict := p.planner.ofWrite && !c.Translated
	if last := p.planner.exact.Load(); last != nil && last.extents == extents && last.strict == strict && last.plan.source == p.source && last.plan.catalog == p.catalog {
		q = last.plan
	} else if q, err = e.replan(ctx, c, p, digitsPlan{extents: extents, carries: true, strict: strict}); err != nil {
		return nil, err
	} else if q != p && len(q.past)+len(q.pivots) == 0 {
		p.planner.exact.Store(&exactPlan{extents, strict, q})
	}
	q = new(*q)
	q.align, q.isolation, q.isOutline, q.maintains, q.committed = p.align, p.isolation, p.isOutline, p.maintains, committed
	return q, nil
}

func (e *Engine) replan(ctx context.Context, c *call.Call, p *Plan, digits digitsPlan) (*Plan, error) {
	if !slices.ContainsFunc(p.Tables, func(t *catalog.Table) bool { return digits.extents.Of(t) != nil }) {
		return p, nil
	}
	if digits.extents == nil { // only the definitions imply any
		digits.extents = new(extent.Set)
	}
	if p.planner.repeatable == nil {
		c = withoutSnapshot(c)
	}
	cat, sel := c.Catalog(e.Materializer), parse.Select{Text: p.source, Internal: p.planner.internal, Bytes: p.planner.bytes}
	if v := p.planner.within; v != nil && digits.extents.OfView(cat, v).IsLong() {
		query, err := e.LocalView(cat, v, "", digits.extents, p.planner.long)
		if err != nil {
			return nil, err
		}
		sel.Text = parse.WholeNumbers(query)
	}
	q, err := e.plan(ctx, c, cat, sel, p.planner.within, digits)
	if err == nil && !slices.Equal(q.Tables, p.Tables) {
		return nil, restart.ErrCatalogChanged
	}
	return q, err
}

// hasSameExtents reports whether two sets agree on the tables of p.
func (p *Plan) hasSameExtents(a, b *extent.Set) bool {
	return a == b || !slices.ContainsFunc(p.Tables, func(t *catalog.Table) bool { return !maps.Equal(a.Of(t), b.Of(t)) })
}

// exposeDigits makes the text read the digits that it needs. It precedes the replacement of the tables.
func (p *planner) exposeDigits() {
	if p.extents == nil {
		return
	}
	p.exposed = map[*references.Table][]*row.Column{}
	reads := p.Reads(p.columnNames)
	var last, before parse.Token
	for t := range parse.Tokens(p.Text) {
		if last.IsSymbol("(") && (before.Is("pg_long_column") || before.Is("pg_numeric_scale")) {
			if r, c := p.columnWithDigits(reads, t.Start); c != nil {
				_, _, end := parse.QualifiedName(p.Text, t.Start)
				p.plan.edits = append(p.plan.edits, edit{at: t.Start, end: end, with: duck.ExactText(p.expose(r, c), c)})
			}
		}
		last, before = t, last
	}
	if p.carries && !p.Natural && len(p.WholeRows(p.columnNames)) == 0 && len(p.Pivots) == 0 {
		p.carryDigits(reads)
	}
	if p.strict {
		p.findUnrounded(reads)
	}
}

// findUnrounded sets p.unrounded. A column that is only compared, rounded or returned with its digits may have
// an odd last digit.
func (p *planner) findUnrounded(reads []references.Read) {
	p.unrounded = map[*references.Table][]string{}
	compared := comparedOffsets(p.Text)
	for _, r := range reads {
		if !compared[r.At] && (p.plan.carried == nil || !p.isItem(r.At)) {
			p.unrounded[r.Table] = append(p.unrounded[r.Table], r.Column)
		}
	}
}

// isItem reports whether a whole item of the outermost select list is at an offset.
func (p *planner) isItem(at int) bool {
	return at >= 0 && (p.Items.Star && at < p.Items.From || slices.Contains(p.Items.Columns, at))
}

// comparedOffsets returns those of the tokens in conditions, in sort keys, and in the arguments of functions
// that discard decimal places.
func comparedOffsets(query string) map[int]bool {
	type level struct{ outer, own bool }
	all, levels := map[int]bool{}, []level{{}}
	var last parse.Token
	for t := range parse.Tokens(query) {
		switch top := &levels[len(levels)-1]; {
		case t.IsSymbol("("):
			levels = append(levels, level{outer: top.outer || top.own || slices.ContainsFunc([]string{"round", "trunc", "floor", "ceil", "count"}, last.Is)})
		case t.IsSymbol(")") && len(levels) > 1:
			levels = levels[:len(levels)-1]
		case last.IsSymbol("."), last.Is("as"): // it is a name
		case t.Is("where"), t.Is("having"), t.Is("on") && !last.Is("distinct"), t.Is("order"):
			top.own = true
		case t.Is("select"), t.Is("from") && !last.Is("distinct"), t.Is("join"), t.IsSymbol(","):
			top.own = false
		}
		top := levels[len(levels)-1]
		all[t.Start], last = top.outer || top.own, t
	}
	return all
}

// columnWithDigits returns the column to which the name at an offset refers, if it has own digits.
func (p *planner) columnWithDigits(reads []references.Read, at int) (*references.Table, *row.Column) {
	i, found := slices.BinarySearchFunc(reads, at, func(r references.Read, at int) int { return r.At - at })
	if !found || at < 0 || i+1 < len(reads) && reads[i+1].At == at {
		return nil, nil
	}
	return reads[i].Table, p.withOwnDigits(reads[i].Table, reads[i].Column)
}

// withOwnDigits returns the named column of r if r is a table, and the column has own digits.
func (p *planner) withOwnDigits(r *references.Table, name string) *row.Column {
	names, _, _ := p.tableName(r)
	if len(names) == 0 || r.CTE || r.Renamed > 0 {
		return nil
	}
	t, err := p.catalog.Table(p.inNamespace(names))
	if err != nil {
		return nil
	}
	place, ok := t.Schema().Column(name)
	if _, has := p.extents.Of(t)[t.Schema().Columns[place].ID]; !ok || !has {
		return nil
	}
	return &t.Schema().Columns[place]
}

// expose lets the text read the digits of a column of r, and returns the prefix of their name.
func (p *planner) expose(r *references.Table, c *row.Column) string {
	if !slices.Contains(p.exposed[r], c) {
		p.exposed[r] = append(p.exposed[r], c)
	}
	if r.Alias == "" {
		return sqlquote.Ident(r.Name) + "."
	}
	return sqlquote.Ident(r.Alias) + "."
}

// carryDigits appends the digits of the columns in the select list to it. A * already has the exposed ones.
func (p *planner) carryDigits(reads []references.Read) {
	var items strings.Builder
	carry := func(place int, r *references.Table, c *row.Column) {
		if c == nil {
			return
		}
		item := p.expose(r, c) + sqlquote.Ident(datafile.DigitsColumn(c.ID))
		if p.plan.carried = append(p.plan.carried, carried{place, c.Type}); p.Items.Grouped {
			item = "any_value(" + item + ")"
		}
		if !p.Items.Star || p.full {
			items.WriteString(", " + item)
		}
	}
	switch {
	case p.Items.Star && len(p.Stars) == 1 && len(p.Stars[0].Tables) == 1 && p.changesOf(p.Stars[0].Tables[0]) == nil:
		r := p.Stars[0].Tables[0]
		for place, name := range p.columnNames(r) {
			carry(place, r, p.withOwnDigits(r, name))
		}
	case len(p.Stars) == 0:
		for place, at := range p.Items.Columns {
			r, c := p.columnWithDigits(reads, at)
			carry(place, r, c)
		}
	}
	if items.Len() > 0 {
		p.plan.edits = append(p.plan.edits, edit{at: p.Items.From, end: p.Items.From, with: items.String() + " "})
	}
}

// fromFullView returns the SQL that reads some columns from the full view of a scan, with the scales that
// suit their values. The scan is of the reference r.
func (p *planner) fromFullView(r *references.Table, s scan, columns []string) (string, []scan) {
	schema := s.table.Schema()
	if s.full, s.fullForDigits = true, !s.past && !p.full; p.extents != nil {
		s.extents = p.extents.Of(s.table)
	}
	items := make([]string, len(columns))
	for i, name := range columns {
		items[i] = sqlquote.Ident(name)
		if place, ok := schema.Column(name); ok && s.extents[schema.Columns[place].ID].IsLong() {
			items[i] = duck.Widened(&schema.Columns[place], s.extents[schema.Columns[place].ID], slices.Contains(p.unrounded[r], name)) + " AS " + items[i]
		}
	}
	for _, c := range p.exposed[r] {
		if name := datafile.DigitsColumn(c.ID); !slices.Contains(columns, name) {
			items = append(items, sqlquote.Ident(name))
		}
	}
	before := "(SELECT " + strings.Join(items, ", ") + " FROM "
	s.at = len(before)
	return before + s.view + ")", []scan{s}
}

// readsDigits reports whether the query needs the full view of t, which r refers to, for its own digits.
func (p *planner) readsDigits(r *references.Table, t *catalog.Table) bool {
	return p.extents != nil && (p.extents.Of(t).IsLong() || p.exposed[r] != nil && !p.full)
}

// isLong reports whether an expression on the table of s can have more digits than DuckDB would give it.
func (s *scan) isLong(n expr.Node) bool {
	schema := s.table.Schema()
	return slices.ContainsFunc(schema.PlacesIn(n), func(i int) bool { return s.extents[schema.Columns[i].ID].IsLong() }) ||
		hasNode(n, func(l expr.Literal) bool {
			return l.Value.IsLong() || l.Value.Kind() == datum.List && l.Value.HasOwnDigits()
		}) ||
		hasNode(n, func(c expr.Call) bool { return strings.HasPrefix(c.Name, builtin.UnroundedPrefix) })
}

func hasNode[T expr.Node](n expr.Node, is func(T) bool) (found bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		x, ok := n.(T)
		found = found || ok && is(x)
		return n
	})
	return found
}

// joinExact replaces the parts of a policy's condition that have long values with columns, and returns source
// with these columns added. DuckDB would see the truncated values. A probe then compares the texts of its decimals.
func (s *scan) joinExact(source string, condition expr.Node) (string, expr.Node) {
	column := func(sql string) expr.Node {
		c := expr.Column{Name: rand.Text()} // which no column of the table has
		source = fmt.Sprintf("(SELECT *, %s AS %s FROM %s)", sql, expr.SQL(c), source)
		return c
	}
	var exact func(expr.Node) expr.Node
	exact = func(n expr.Node) expr.Node {
		logical, _ := n.(expr.Binary)
		switch negation, _ := n.(expr.Unary); {
		case logical.Op == "AND", logical.Op == "OR":
			logical.L, logical.R = exact(logical.L), exact(logical.R)
			return logical
		case !hasNode(n, func(expr.Probe) bool { return true }): // a probe cannot be encoded
			if s.isLong(n) {
				return column("CAST(" + duck.Evaluated(n, datum.TypeOfKind(datum.Bool), s.table.Schema(), s.extents) + " AS BOOLEAN)")
			}
			return n
		case negation.Op == "NOT":
			negation.X = exact(negation.X)
			return negation
		}
		return expr.Rewrite(n, func(n expr.Node) expr.Node {
			probe, _ := n.(expr.Probe)
			set, _ := probe.Set.(*policy.ValueSet)
			if set == nil {
				return n
			}
			probe.Args = slices.Clone(probe.Args)
			for i, x := range probe.Args {
				if isComparedAsText(set.Types[i]) && s.isLong(x) && !hasNode(x, func(expr.Probe) bool { return true }) {
					probe.Args[i] = column(duck.Evaluated(x, set.Types[i].AsColumn(), s.table.Schema(), s.extents))
				}
			}
			return probe
		})
	}
	condition = exact(condition)
	return source, condition
}

// isComparedAsText reports whether a probe compares the trimmed texts of a type, because its values may be long.
func isComparedAsText(t datum.Type) bool { return t.Kind == datum.Decimal && t.MayHaveDigits() }

// withTexts returns the types and the tuples of a set, with texts where isComparedAsText.
func withTexts(set *policy.ValueSet) ([]datum.Type, iter.Seq2[[]datum.Value, error]) {
	types := slices.Clone(set.Types)
	for i, t := range types {
		if isComparedAsText(t) {
			types[i] = datum.TypeOfKind(datum.Text)
		}
	}
	return types, func(yield func([]datum.Value, error) bool) {
		for tuple, err := range set.Tuples() {
			for i, v := range tuple {
				if isComparedAsText(set.Types[i]) {
					tuple[i] = datum.TextOf(pgvalue.TrimScale(v.String()))
				}
			}
			if !yield(tuple, err) {
				return
			}
		}
	}
}

// digitsSink merges the additional columns of a result into those whose digits they have.
type digitsSink struct {
	result.Sink
	carried []carried
	row     []datum.Value
}

func (s *digitsSink) Begin(columns []result.Column) error {
	columns = columns[:len(columns)-len(s.carried)]
	for i, c := range s.carried {
		if t, err := datum.ParseType(columns[c.place].Type); err == nil {
			s.carried[i].typ = t
		}
	}
	return s.Sink.Begin(columns)
}

func (s *digitsSink) Row(values []datum.Value) (err error) {
	n := len(values) - len(s.carried)
	s.row = append(s.row[:0], values[:n]...)
	for i, c := range s.carried {
		if digits := values[n+i]; !digits.IsNull() {
			if s.row[c.place], err = datum.ParseOwn(digits.Str(), c.typ); err != nil {
				return err
			}
		}
	}
	return s.Sink.Row(s.row)
}

// widenLong gives the columns of a short result that have long values a scale that suits them, as DuckDB
// would. Formats such as Arrow have one scale for a column.
func widenLong(columns []result.Column, values []datum.Value) (_ []result.Column, err error) {
	width := len(columns)
	for i := 0; i < width && err == nil; i++ {
		if !strings.HasPrefix(columns[i].Type, "DECIMAL(38,") || !hasOwnDigits(values[min(i, len(values)):], width) {
			continue
		}
		var e extent.Extent
		t, _ := datum.ParseType(columns[i].Type) // the binder has printed it
		for j := i; j < len(values); j += width {
			e = e.Union(extent.Of(values[j], t))
		}
		if !e.IsLong() {
			continue
		}
		t, _ = e.Holding(t)
		columns = slices.Clone(columns)
		columns[i].Type = t.String()
		for j := i; j < len(values) && err == nil; j += width {
			values[j], err = datum.CastKeepingDigits(values[j], t)
		}
	}
	return columns, err
}

func hasOwnDigits(values []datum.Value, step int) bool {
	for i := 0; i < len(values); i += step {
		if values[i].HasOwnDigits() {
			return true
		}
	}
	return false
}
