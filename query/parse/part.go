package parse

// Part is a part of a statement's text, from byte Start to before byte End. An empty Part stands
// for a clause that is not there.
type Part struct{ Start, End int }

// Of returns the part of text that p describes.
func (p Part) Of(text string) string { return text[p.Start:p.End] }

// At returns the 1-based character position of p in text.
func (p Part) At(text string) int { return CharPosition(text, p.Start) }

// Empty reports whether p is empty.
func (p Part) Empty() bool { return p.End <= p.Start }

// Tree is a node of package sqltree, from which a text was printed.
type Tree interface{ String() string }

// Clause is a part of a write from which the engine composes a query. Its Tree is nil unless the write
// was translated from PostgreSQL's dialect.
type Clause struct {
	Part
	Tree Tree
}
