package pgsql

import (
	"maps"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// bindings has the meanings of the names in a statement, by their locations. A translation fills it, and
// the text can then be edited so that it keeps them in another catalog. The note methods accept nil.
type bindings struct {
	columns   map[int32]*column
	variables map[int32][]string
	stars     map[int32][]*column
	rows      map[int32]*source    // the references to whole rows
	items     map[int32]*source    // the functions in FROM
	fields    map[selection]uint32 // the OIDs of the rows
	joined    map[string]bool      // the columns of USING and NATURAL
	joins     joinBindings
	inserted  []*column
	literals  map[*string]literalAt // by their Constant
	times     map[literalAt]string  // the texts that mean the same under all settings

	// inPlace leaves the columns of USING at their positions in the left table, as Kalam's dialect does.
	// reordered then reports that PostgreSQL has another order.
	inPlace, reordered bool
}

// selection identifies the name of a field by the location of its expression and its position after that.
type selection struct {
	at   int32
	step int
}

// selectionOf identifies a step after an expression, which may itself end with steps.
func selectionOf(n *pg.Node, step int) selection {
	for in := n.GetAIndirection(); in != nil; in = n.GetAIndirection() {
		n, step = in.Arg, step+len(in.Indirection)
	}
	return selection{location(n), step}
}

func newBindings() *bindings {
	return &bindings{
		columns: map[int32]*column{}, variables: map[int32][]string{}, stars: map[int32][]*column{},
		rows: map[int32]*source{}, items: map[int32]*source{}, fields: map[selection]uint32{}, joined: map[string]bool{},
		literals: map[*string]literalAt{}, times: map[literalAt]string{},
		joins: joinBindings{pairs: map[int32][][2]*column{}, results: map[int32][]*column{}, merged: map[*column]merger{}, aliases: map[*column]*source{}},
	}
}

// bind translates a statement, and returns its bindings too.
func bind(sql string, o Options) (*Statement, *bindings, error) {
	o.bindings = newBindings()
	if o.Embedding != nil {
		o.Embedding = new(*o.Embedding)
	}
	st, err := Translate(sql, o)
	return st, o.bindings, err
}

// bindingsOf is like bind, but panics if the statement is invalid.
func bindingsOf(sql string, o Options) *bindings {
	_, b, err := bind(sql, o)
	require(err == nil)
	return b
}

func (b *bindings) noteColumn(ref *pg.ColumnRef, c *column) *column {
	if b != nil && c != nil && ref.Location >= 0 {
		b.columns[ref.Location] = c
	}
	return c
}

func (b *bindings) noteVariable(ref *pg.ColumnRef, path []string) {
	if b != nil && ref.Location >= 0 && !isStar(ref.Fields) {
		b.variables[ref.Location] = path
	}
}

func (b *bindings) noteStar(ref *pg.ColumnRef, columns []*column) []*column {
	if b != nil && ref.Location >= 0 {
		b.stars[ref.Location] = columns
	}
	return columns
}

func (b *bindings) noteItem(item *pg.RangeFunction, f from) from {
	if b != nil && len(f.sources) == 1 && itemLocation(item) >= 0 {
		b.items[itemLocation(item)] = f.sources[0]
	}
	return f
}

func itemLocation(item *pg.RangeFunction) int32 {
	return location(item.Functions[0].GetList().Items[0])
}

func (b *bindings) noteField(of selection, row pgvalue.Type) {
	if b != nil && of.at >= 0 {
		b.fields[of] = row.OID
	}
}

func (b *bindings) noteRow(ref *pg.ColumnRef, src *source) *source {
	if b != nil && ref.Location >= 0 {
		b.rows[ref.Location] = src
	}
	return src
}

func (b *bindings) noteInserted(columns []*column) []*column {
	if b != nil {
		b.inserted = append(b.inserted, columns...)
	}
	return columns
}

// noteJoin returns the columns of a join. all begins with the merged ones, followed by the others of left.
func (b *bindings) noteJoin(left from, merged, all []*column) []*column {
	if b == nil {
		return all
	}
	for _, c := range merged {
		b.joined[c.Name] = true
	}
	if !b.inPlace {
		return all
	}
	others := all[len(merged):]
	ordered := each(left.columns, func(c *column) *column {
		if slices.Contains(others, c) {
			return c
		}
		return merged[slices.IndexFunc(merged, func(m *column) bool { return catalog.UnescapedName(m.Name) == catalog.UnescapedName(c.Name) })]
	})
	ordered = append(ordered, others[len(left.columns)-len(merged):]...)
	b.reordered = b.reordered || !slices.Equal(visible(ordered), visible(all))
	return ordered
}

// equal compares the bindings of one text in two catalogs.
func (b *bindings) equal(other *bindings) bool {
	same := func(c, d *column) bool {
		if c.of == nil || d.of == nil {
			return c.of == d.of
		}
		return c.of.name == d.of.name && c.of.location == d.of.location
	}
	return maps.EqualFunc(b.columns, other.columns, same) && maps.EqualFunc(b.variables, other.variables, slices.Equal) && maps.Equal(b.joined, other.joined)
}

// expandStars replaces the stars of select lists and RETURNING with their columns, if selects reports true
// for one of these. The columns of EXISTS do not matter.
func (b *bindings) expandStars(tree *pg.Node, selects func(*column) bool) {
	b.replaceStars(tree, selects, func(c *column) *pg.Node { return pg.MakeResTargetNodeWithVal(referenceTo(c.path()...), -1) })
}

func referenceTo(path ...string) *pg.Node {
	return pg.MakeColumnRefNode(each(path, pg.MakeStrNode), -1)
}

// replaceStars is expandStars with the results of item for the columns.
func (b *bindings) replaceStars(tree *pg.Node, selects func(*column) bool, item func(*column) *pg.Node) {
	ignored := map[*pg.SelectStmt]bool{}
	visit(tree, func(link *pg.SubLink) {
		ignored[link.Subselect.GetSelectStmt()] = link.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK
	})
	expand := func(list *[]*pg.Node) {
		*list = slices.Concat(each(*list, func(n *pg.Node) []*pg.Node {
			ref := n.GetResTarget().GetVal().GetColumnRef()
			if !isStar(ref.GetFields()) || !slices.ContainsFunc(b.stars[ref.Location], selects) {
				return []*pg.Node{n}
			}
			return each(b.stars[ref.Location], item)
		})...)
	}
	visit(tree, func(s *pg.SelectStmt) {
		if !ignored[s] {
			expand(&s.TargetList)
		}
	})
	visit(tree, func(s *pg.InsertStmt) { expand(&s.ReturningList) })
	visit(tree, func(s *pg.UpdateStmt) { expand(&s.ReturningList) })
	visit(tree, func(s *pg.DeleteStmt) { expand(&s.ReturningList) })
}

// path returns the name of c, after that of its source if it has one.
func (c *column) path() []string {
	if c.of == nil || c.of.name == "" {
		return []string{catalog.UnescapedName(c.Name)}
	}
	return []string{c.of.name, catalog.UnescapedName(c.Name)}
}

func (c *column) isOf(relation catalog.ViewUse) bool {
	return c.of != nil && c.of.relation.String() == relation.String()
}

// numberVariables replaces the variables that have one of some names with references such as $1, which no
// column can capture.
func (b *bindings) numberVariables(tree *pg.Node, e *Embedding, names ...string) {
	visit(tree, func(n *pg.Node) {
		ref := n.GetColumnRef()
		if ref == nil || b.variables[ref.Location] == nil || !slices.Contains(names, lastWord(ref.Fields)) {
			return
		}
		path := b.variables[ref.Location]
		number, _ := e.Use(path)
		param := pg.MakeParamRefNode(int32(number), -1)
		if rowOf(e, path).Fields != nil {
			param = &pg.Node{Node: &pg.Node_AIndirection{AIndirection: &pg.A_Indirection{Arg: param, Indirection: ref.Fields[len(ref.Fields)-1:]}}}
		}
		n.Node = param.Node
	})
}

// rowOf returns the type of the variable whose field a path names. It is zero for any other path.
func rowOf(e *Embedding, path []string) (row pgvalue.Type) {
	if len(path) > 1 {
		_, row = e.Use(path[:len(path)-1])
	}
	return row
}

// rowItems calls f for the functions in FROM whose columns have the names of those of a relation, apart from
// those that an alias renames.
func (b *bindings) rowItems(tree *pg.Node, relation catalog.ViewUse, o Options, f func(*pg.RangeFunction, *source)) {
	row, err := Types{o}.Row(relation.Namespace, relation.Name)
	require(err == nil)
	visit(tree, func(item *pg.RangeFunction) {
		src, first, count := b.items[itemLocation(item)], len(item.Alias.GetColnames()), len(row.Fields)
		if src != nil && !src.scalar && len(item.Coldeflist) == 0 && first <= count && count <= len(src.columns) &&
			slices.EqualFunc(row.Fields[first:], src.columns[first:count], func(f pgvalue.Column, c *column) bool { return f.Name == c.Name }) {
			f(item, src)
		}
	})
}

// keepingNames calls edit, and gives aliases to the columns of results whose names that has changed.
func keepingNames(tree *pg.Node, edit func()) {
	names := map[*pg.ResTarget]string{}
	keep := func(items []*pg.Node) {
		for _, n := range items {
			if t := n.GetResTarget(); t.Name == "" && !isStar(t.Val.GetColumnRef().GetFields()) {
				names[t] = columnName(t.Val)
			}
		}
	}
	visit(tree, func(n *pg.Node) { keep(returningList(n)) })
	visit(tree, func(s *pg.SelectStmt) { keep(s.TargetList) })
	edit()
	for t, name := range names {
		t.Name = when(columnName(t.Val) != name, name)
	}
}
