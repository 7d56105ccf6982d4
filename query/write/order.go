package write

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/returning"
)

// RETURNING follows the order of the mutations, which is that of the state: by partition, and then by key.
// Programs for PostgreSQL expect the order of an index or of a sorted subquery instead.

// returnsInOrder reports whether the rows of a clause, which may be nil, need PostgreSQL's order.
func (s *statement) returnsInOrder(ret *returning.Clause) bool { return ret != nil && s.Translated }

// compareAcrossPartitions orders mutations by their keys alone.
func compareAcrossPartitions(a, b mutation.Mutation) int { return bytes.Compare(a.Key, b.Key) }

// isNumbered reports whether the other tables of the search have the column parse.ReturningOrder.
func (s *searcher) isNumbered() bool {
	from := s.From.Of(s.Text)
	if s.Translated && strings.Contains(from, parse.ReturningOrder) {
		for t := range parse.Tokens(from) {
			if t.Name() == parse.ReturningOrder {
				return true
			}
		}
	}
	return false
}

// sortRows gives the found rows an order that does not depend on the plan of the query.
func (s *searcher) sortRows() {
	inOrder := s.returnsInOrder(s.result)
	slices.SortFunc(s.rows, func(a, b foundRow) int {
		if inOrder {
			return cmp.Or(cmp.Compare(a.number, b.number), compareAcrossPartitions(a.Mutation, b.Mutation))
		}
		return compareKeys(a.Mutation, b.Mutation)
	})
}
