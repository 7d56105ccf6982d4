package parse

import "slices"

// WithWrite returns a piece for which Parse returns st without parsing. st is nil, or the Insert,
// Update or Delete from whose tree the text was printed, which must not read other tables. WithWrite
// adds the positions and parts to it, because a write can turn into a search while it runs.
func (p Piece) WithWrite(st Statement) Piece {
	var count counted
	position := func(ts tokens) int { return count.before(p.text, ts.peek().Start) + 1 }
	switch st := st.(type) {
	case Insert:
		in, _ := p.insertion()
		st.Source, st.Table.Position = in.source.part(), position(p.tokens[2:])
		open := slices.IndexFunc(p.tokens, func(t Token) bool { return t.IsSymbol("(") })
		for i := range st.Columns {
			st.ColumnPositions = append(st.ColumnPositions, position(p.tokens[open+1+2*i:]))
		}
		for i, item := range p.tokens.clauses("insert", "set")["set"].list()[:len(st.Update)] {
			st.Update[i].Position = position(item)
		}
		p.write = st
	case Update:
		parts := p.tokens.clauses("update", "set", "where", "returning")
		st.Table.Position, st.Search.Target, st.Search.Where = position(parts["update"]), parts["update"].part(), parts["where"].part()
		for i, item := range parts["set"].list() {
			st.Set[i].Position, st.Set[i].Text = position(item), item.assigned().part()
		}
		p.write = st
	case Delete:
		parts := p.tokens.clauses("delete", "from", "where", "returning")
		st.Table.Position, st.Search.Target, st.Search.Where = position(parts["from"]), parts["from"].part(), parts["where"].part()
		p.write = st
	}
	return p
}
