package parse

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// Locking is a SELECT with FOR UPDATE or another locking clause. It may be a subquery.
type Locking struct {
	Whole  Part
	Nested bool
	Head   Part // up to the end of the select list
	Body   Part // from FROM up to LIMIT or the locking clause

	Limit, Offset string // expressions, or empty
	Tables        []LockedTable
	Tree          Tree // from which the whole statement was printed, or nil
}

// LockedTable is an item of FROM whose rows are locked.
type LockedTable struct {
	Table    TableName
	Alias    string
	Strength int // from 1 for KEY SHARE to 4 for UPDATE

	NoWait, SkipLocked bool
}

// Locks reports whether a query or a write has a locking clause.
func (p Piece) Locks() bool {
	_, end := p.tokens.lockingQuery()
	return end > 0
}

// lockingQuery returns the range of the first query with a locking clause, or an empty range.
func (ts tokens) lockingQuery() (start, end int) {
	for i := 1; i+1 < len(ts); i++ {
		if !ts[i].Is("for") || !slices.ContainsFunc([]string{"update", "share", "no", "key"}, ts[i+1].Is) {
			continue
		}
		if !ts[0].IsSymbol("(") && !slices.ContainsFunc([]string{"select", "with", "insert", "update", "delete", "merge"}, ts[0].Is) {
			break
		}
		depth := 0
		for start = i; start > 0 && depth+ts[start-1].nesting() <= 0; start-- {
			depth += ts[start-1].nesting()
		}
		if from, to := ts.insertedQuery(i); start == 0 && to > 0 {
			return from, to
		}
		if rest := ts[start:]; ts[start].Is("select") || ts[start].Is("with") {
			return start, start + len(rest.until())
		}
	}
	return 0, 0
}

// insertedQuery returns the range of the query of an INSERT whose locking clause begins at a token, or
// an empty range.
func (ts tokens) insertedQuery(locking int) (start, end int) {
	head, tail := ts[:locking], ts[locking:]
	head.until("insert", "select")
	if !head.peek().Is("insert") {
		return 0, 0
	}
	if head.until("select", "with"); len(head) == 0 {
		return 0, 0
	}
	return locking - len(head), locking + len(tail.until("on", "returning"))
}

// ParseLocking parses the first locking query of a statement for which Locks holds.
func ParseLocking(p Piece) (Locking, error) {
	start, end := p.tokens.lockingQuery()
	rest := p.tokens[start:end]
	l := Locking{Whole: rest.part(), Nested: start > 0, Tree: p.tree}
	query := rest.until("limit", "offset", "fetch", "for")
	if err := p.checkLockable(query, p.tokens[:start]); err != nil {
		return l, err
	}
	from := query
	for from.until("from"); len(from) > 0 && query[len(query)-len(from)-1].Is("distinct"); from.until("from") {
		from.next()
	}
	l.Head, l.Body = query[:len(query)-len(from)].part(), from.part()
	from.next()
	items := p.fromItems(from.until("where", "order"), query.cteNames())
	n := &native{Piece: p, at: start + len(query) - 1}
	n.tokens = n.tokens[:end]
	for n.advance(); n.err == nil && n.tok.Kind != TokenEnd; {
		n.lockingTail(&l, items)
	}
	l.Tables = slices.DeleteFunc(items, func(t LockedTable) bool { return t.Strength == 0 })
	if i := slices.IndexFunc(l.Tables, func(t LockedTable) bool { return t.Table.Name == "" }); i >= 0 {
		n.fail(problem.New(problem.Unsupported, "a locking clause can only lock the current rows of tables").At(l.Tables[i].Table.Position).
			WithHint("name the tables with FOR UPDATE OF"))
	}
	return l, n.err
}

// checkLockable refuses a query whose rows are not those of tables, or that cannot run by itself.
func (p Piece) checkLockable(query, before tokens) error {
	refuse := func(t Token, what string) error {
		return problem.New(problem.Unsupported, "a locking clause is not allowed with %s", what).At(CharPosition(p.text, t.Start))
	}
	outer, depth := before.cteNames(), 0
	for i, t := range query {
		depth += t.nesting()
		last := query[max(0, i-1)]
		switch {
		case depth == 0 && (t.Is("distinct") && last.Is("select") || t.Is("over") && last.IsSymbol(")")),
			depth == 0 && slices.ContainsFunc([]string{"group", "having", "union", "intersect", "except", "qualify"}, t.Is):
			return refuse(t, strings.ToUpper(t.Text))
		case slices.Contains(outer, t.Name()):
			return refuse(t, "a WITH query outside its subquery")
		case len(before) > 0 && t.IsSymbol("?"):
			return refuse(t, "? in a subquery; use $1")
		}
	}
	return nil
}

// cteNames returns the names of the complete WITH queries in ts.
func (ts tokens) cteNames() (names []string) {
	for i := 1; i < len(ts); i++ {
		if !ts[i-1].Is("with") && !ts[i-1].Is("recursive") && !ts[i-1].IsSymbol(",") || ts[i].Name() == "" {
			continue
		}
		rest := ts[i+1:]
		if rest.peek().IsSymbol("(") {
			rest.group()
		}
		isDefinition := rest.next().Is("as")
		rest.skip("not", "materialized")
		if isDefinition && rest.next().IsSymbol("(") && rest.closing().Kind != TokenEnd {
			names = append(names, ts[i].Name())
		}
	}
	return names
}

// fromItems lists the items of a FROM clause, except functions and WITH queries. An item that is not
// a plain table has no table name.
func (p Piece) fromItems(from tokens, ctes []string) (items []LockedTable) {
	for _, joined := range from.list() {
		for ; len(joined) > 0; joined.next() {
			whole := joined.until("join")
			item := whole.until("on", "using", "inner", "left", "right", "full", "cross", "natural")
			if t, ok := p.fromItem(item); ok && (t.Table.Namespace != "" || !slices.Contains(ctes, t.Table.Name)) {
				items = append(items, t)
			}
		}
	}
	return items
}

func (p Piece) fromItem(item tokens) (t LockedTable, ok bool) {
	item.accept("lateral")
	t.Table.Position = CharPosition(p.text, item.peek().Start)
	for t.Table.Name = item.next().Name(); item.peek().IsSymbol("."); {
		item.next()
		t.Table.Namespace, t.Table.Name = t.Table.Name, item.next().Name()
	}
	if t.Alias = t.Table.Name; t.Alias != "" && item.peek().IsSymbol("(") {
		return t, false
	}
	item.accept("as")
	if len(item) > 0 {
		t.Alias = item[len(item)-1].Name()
	}
	if len(item) > 1 {
		t.Table.Name = ""
	}
	return t, true
}

// lockingTail reads a LIMIT, OFFSET, FETCH or locking clause.
func (n *native) lockingTail(l *Locking, items []LockedTable) {
	switch {
	case n.accept("limit"):
		if !n.accept("all") {
			l.Limit = n.rowCount("")
		}
	case n.accept("offset"):
		l.Offset = n.rowCount("")
	case n.accept("fetch"):
		n.expectOne("first", "next")
		l.Limit = n.rowCount("1")
		n.expect("only")
	default:
		n.expect("for")
		n.lockingClause(items)
	}
}

// rowCount reads an expression and an optional ROWS. The expression is required if absent is empty.
func (n *native) rowCount(absent string) string {
	rest := n.tokens[min(n.at, len(n.tokens)):]
	count := rest.until("limit", "offset", "fetch", "for", "row", "rows")
	for range count {
		n.advance()
	}
	if len(count) > 0 {
		absent = count.part().Of(n.text)
	} else if absent == "" {
		n.unexpected()
	}
	_ = n.accept("row") || n.accept("rows")
	return absent
}

func (n *native) lockingClause(items []LockedTable) {
	strength := n.lockStrength()
	var of []string
	for more := n.accept("of"); more && n.err == nil; {
		at, name := n.position(), n.identifier()
		if !slices.ContainsFunc(items, func(t LockedTable) bool { return t.Alias == name }) {
			n.fail(problem.New(problem.UnknownTable, "the locking clause names %q, which is not a table in FROM", name).At(at))
		}
		of, more = append(of, name), n.acceptSymbol(",")
	}
	noWait := n.accept("nowait")
	skip := !noWait && n.accept("skip")
	if skip {
		n.expect("locked")
	}
	for i := range items {
		if t := &items[i]; of == nil || slices.Contains(of, t.Alias) {
			t.Strength, t.NoWait, t.SkipLocked = max(t.Strength, strength), t.NoWait || noWait, t.SkipLocked || skip
		}
	}
}

func (n *native) lockStrength() int {
	for i, words := range [][]string{{"key", "share"}, {"share"}, {"no", "key", "update"}, {"update"}} {
		if n.accept(words[0]) {
			n.expect(words[1:]...)
			return i + 1
		}
	}
	n.unexpected()
	return 0
}

// Replace returns the statement with another text in place of a part.
func (p Piece) Replace(part Part, with string) (Piece, error) {
	p.passes = nil
	if err := p.rewrite([]word{{at: part.Start, size: part.End - part.Start, with: with}}); err != nil {
		return p, err
	}
	err := p.respell(false)
	p.changes = postgresChanges(p.tokens)
	return p, err
}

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
