package parse

import "slices"

// WithTree returns a piece that was printed from a tree. st is nil, or the Insert, Update, Delete or Merge
// that the tree represents, which Parse then returns without parsing. WithTree adds the positions of its
// clauses, because DuckDB and authorization read the text of a search.
func (p Piece) WithTree(tree Tree, st Statement) Piece {
	p.tree = tree
	var count counted
	position := func(ts tokens) int { return count.before(p.text, ts.peek().Start) + 1 }
	switch st := st.(type) {
	case Insert:
		in, _ := p.insertion()
		parts := p.tokens.clauses("insert", "set")
		target := parts["insert"][1:]
		st.With.Part, st.Source.Part, st.Table.Position = parts[""].part(), in.source.part(), position(target)
		if st.Rows == nil {
			st.Select = st.Source
		}
		open := slices.IndexFunc(target, func(t Token) bool { return t.IsSymbol("(") })
		for i := range st.Columns {
			st.ColumnPositions = append(st.ColumnPositions, position(target[open+1+2*i:]))
		}
		for i, item := range parts["set"].list()[:len(st.Update)] {
			st.Update[i].Position = position(item)
		}
		p.write = st
	case Update:
		parts := p.tokens.clauses("update", "set", "from", "where", "returning")
		st.Table.Position = position(parts["update"])
		st.Search.locate(parts, "update", "from")
		items := parts["set"].list()
		for i := range st.Set {
			set, item := &st.Set[i], items[0]
			if set.Place == set.Of {
				items = items[1:]
			}
			set.Text.Part = item.assigned().part()
			set.Position = position(item[max(0, 2*set.Place-1):]) // within (a, b) = ...
		}
		p.write = st
	case Delete:
		parts := p.tokens.clauses("delete", "from", "using", "where", "returning")
		st.Table.Position = position(parts["from"])
		st.Search.locate(parts, "from", "using")
		p.write = st
	case Merge:
		if located, err := parseNative(new(p)); err == nil {
			p.write = located.(Merge).withTrees(st)
		}
	}
	return p
}

// withTrees returns m with the trees of an equal statement.
func (m Merge) withTrees(of Merge) Merge {
	m.Target.Tree, m.Source.Tree, m.On.Tree = of.Target.Tree, of.Source.Tree, of.On.Tree
	for i, a := range of.Actions {
		m.Actions[i].Condition.Tree = a.Condition.Tree
		for j, set := range a.Sets {
			m.Actions[i].Sets[j].Value.Tree = set.Value.Tree
		}
	}
	return m
}
