package write

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func (s *searcher) finder() *composed { return s.composed }

// composeFinder returns the query. Its columns are the row's version, its key, the computed values, the
// columns that unchanged returns, those of other tables, and the number of the row.
func (s *searcher) composeFinder() *composed {
	schema := s.table.Schema()
	items := append([]*sqltree.Node{identifier(s.Name, datafile.OffsetColumn)}, internalColumns(s.Name, schema, schema.Key)...)
	rows := map[int][]parse.Set{} // the columns that one subquery sets, by the first of their items
	for i, set := range s.sets {
		if !s.isComputed(set) {
			continue
		}
		if set.Of == 0 {
			value, exact := s.newValue(set.Text, s.columnOf(set))
			s.quotients.Note(len(items), exact, s.columnOf(set))
			items = append(items, value)
			continue
		}
		if set.Place == 1 {
			rows[len(items)] = s.sets[i : i+set.Of]
		}
		items = append(items, s.fromRow(set, s.field(set)))
	}
	items = append(items, internalColumns(s.Name, schema, s.unchanged())...)
	for _, o := range s.others {
		items = append(items, identifier(strings.Split(o, ".")...))
	}
	if s.numbered {
		items = append(items, identifier(parse.ReturningOrder))
	}
	from, where := sqltree.From.Of(s.target(s.table, s.Target), s.excerpt(s.From)), sqltree.Where.Of(s.operand(s.Where))
	if len(rows) == 0 {
		return s.compose(sqltree.Query.Of(s.excerpt(s.With), selectOf(items...), from, where))
	}
	// Package exec can repeat a subquery for each column, because it always gets the same row. DuckDB may
	// get another, so it runs the subquery once.
	q := s.compose(s.withStructs(items, rows, from, where))
	q.tree = sqltree.Query.Of(s.excerpt(s.With), numbered(items), from, where)
	return q
}

// withStructs returns a query for the same items, in which each subquery of rows returns one struct.
func (s *searcher) withStructs(items []*sqltree.Node, rows map[int][]parse.Set, from, where *sqltree.Node) *sqltree.Node {
	var packed, names, unpacked []*sqltree.Node
	for i := 0; i < len(items); i += max(1, len(rows[i])) {
		item, name := items[i], word("c"+strconv.Itoa(i))
		var fields []*sqltree.Node
		for _, set := range rows[i] {
			fields = append(fields, s.field(set))
			unpacked = append(unpacked, sqltree.Joined.Of(name, word("["), sqltree.Int(set.Place), word("]")))
		}
		if fields == nil {
			unpacked = append(unpacked, name)
		} else {
			item = s.fromRow(rows[i][0], sqltree.Call.With("row", fields...))
		}
		packed, names = append(packed, item), append(names, name)
	}
	inner := sqltree.Columns.Of(subqueryAs(sqltree.Query.Of(selectOf(packed...), from, where), "q"), sqltree.Group.Of(names...))
	return sqltree.Query.Of(s.excerpt(s.With), numbered(unpacked), sqltree.From.Of(inner))
}

// numbered returns SELECT with names for its items, on which both executors must agree.
func numbered(items []*sqltree.Node) *sqltree.Node {
	named := make([]*sqltree.Node, len(items))
	for i, item := range items {
		named[i] = sqltree.As.Of(item, identifier("_item_"+strconv.Itoa(i)))
	}
	return selectOf(named...)
}

func (s *searcher) columnOf(set parse.Set) row.Column {
	place, _ := s.table.Schema().Column(set.Column)
	return s.table.Schema().Columns[place]
}

// field returns the value of one column in SET (a, b) = (SELECT ...), for fromRow.
func (s *searcher) field(set parse.Set) *sqltree.Node {
	return s.asBytes(identifier("v", "v"+strconv.Itoa(set.Place)), s.columnOf(set))
}

// fromRow returns a subquery that computes an item from the row of SET (a, b) = (SELECT ...).
func (s *searcher) fromRow(set parse.Set, item *sqltree.Node) *sqltree.Node {
	names := make([]*sqltree.Node, set.Of)
	for i := range names {
		names[i] = identifier("v" + strconv.Itoa(i+1))
	}
	from := sqltree.Columns.Of(sqltree.As.Of(s.excerpt(set.Text), identifier("v")), sqltree.Group.Of(names...))
	return sqltree.Group.Of(sqltree.Query.Of(selectOf(item), sqltree.From.Of(from)))
}
