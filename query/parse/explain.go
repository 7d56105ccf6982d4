package parse

// withoutLocking returns the statement of an EXPLAIN without its locking clauses, which do not change
// how it finds its rows.
func (p Piece) withoutLocking() (_ Piece, err error) {
	for err == nil && p.Locks() {
		var l Locking
		if l, err = ParseLocking(p); err != nil {
			break
		}
		query := l.Head.Of(p.text) + " " + l.Body.Of(p.text)
		if l.Limit != "" {
			query += " LIMIT " + l.Limit
		}
		if l.Offset != "" {
			query += " OFFSET " + l.Offset
		}
		p, err = p.Replace(l.Whole, query)
	}
	return p, err
}
