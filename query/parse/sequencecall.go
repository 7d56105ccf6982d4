package parse

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// sequenceFunctions begins with the two that change a sequence.
var sequenceFunctions = []string{"nextval", "setval", "currval", "lastval", "pg_get_serial_sequence"}

// IsSequenceFunction reports whether a function reads or changes a sequence.
func IsSequenceFunction(name string) bool { return slices.Contains(sequenceFunctions, name) }

// callOf returns the index of the first call of one of the functions, or -1.
func (ts tokens) callOf(functions []string) int {
	for i := 1; i < len(ts); i++ {
		if ts[i].IsSymbol("(") && slices.ContainsFunc(functions, ts[i-1].Is) {
			return i - 1
		}
	}
	return -1
}

// ChangesSequence reports whether the statement calls nextval or setval.
func (p Piece) ChangesSequence() bool { return p.tokens.callOf(sequenceFunctions[:2]) >= 0 }

// SelectsSequence reports whether the statement is a query that calls a sequence function.
func (p Piece) SelectsSequence() bool {
	first := p.tokens.peek()
	return (first.Is("select") || first.Is("with")) && p.tokens.callOf(sequenceFunctions) >= 0 &&
		(!first.Is("with") || !writes(p.tokens, "insert", "update", "delete"))
}

// sequenceWords removes pg_catalog before sequence functions, and makes regclass in their first
// argument a text.
func sequenceWords(ts tokens) (words []word) {
	for i := ts.callOf(sequenceFunctions); i >= 0; i = ts.callOf(sequenceFunctions) {
		if i >= 2 && ts[i-2].Is("pg_catalog") && ts[i-1].IsSymbol(".") {
			words = append(words, word{at: ts[i-2].Start, size: ts[i].Start - ts[i-2].Start})
		}
		ts = ts[i+1:]
		rest := ts
		if name := rest.group().list()[0]; len(name) > 2 && name[len(name)-1].Is("regclass") && name[len(name)-2].IsSymbol(":") {
			words = append(words, word{at: name[len(name)-1].Start, size: len("regclass"), with: "text"})
		}
	}
	return words
}

// NameIn parses the name of a table or sequence in the argument of a function.
func NameIn(text string) (TableName, error) {
	switch ts := scan(text); {
	case len(ts) == 1 && ts[0].Name() != "":
		return TableName{Name: ts[0].Name()}, nil
	case len(ts) == 3 && ts[0].Name() != "" && ts[1].IsSymbol(".") && ts[2].Name() != "":
		return TableName{Namespace: ts[0].Name(), Name: ts[2].Name()}, nil
	}
	return TableName{}, problem.New(problem.InvalidValue, "%q is not a valid name", text)
}

// QuotedName returns a qualified name as NameIn reads it, with quotes only where they are needed.
func QuotedName(namespace, name string) string {
	parts := []string{namespace, name}
	for i, part := range parts {
		if t := TokenAt(part, 0); t.Kind != TokenWord || t.Name() != part {
			parts[i] = sqlquote.Ident(part)
		}
	}
	return strings.Join(parts, ".")
}

// SequenceUse is a part of a query that calls sequence functions, which DuckDB cannot evaluate.
type SequenceUse struct {
	Text Part
	Expr expr.Node

	// Name is the column name of an item of the outermost select list, which is evaluated for each row of
	// the result. It is empty for a call that has one value throughout the query.
	Name string
	// Inputs are the arguments that DuckDB evaluates. Expr refers to them as columns "0", "1" and so on.
	Inputs []Part
}

// SequenceUses returns the uses of sequences in a query, in order. It refuses nextval and setval
// wherever they could not be evaluated once for each row.
func SequenceUses(text string) (uses []SequenceUse, err error) {
	all := scan(text)
	if all.callOf(sequenceFunctions) < 0 {
		return nil, nil
	}
	items, tail := all.outerSelectList()
	for at := all.callOf(sequenceFunctions); at >= 0; at = all.callOf(sequenceFunctions) {
		first, rest := all[at], all[at+1:]
		i := slices.IndexFunc(items, func(item tokens) bool { return item.part().Start <= first.Start && first.End <= item.part().End })
		u, ok := SequenceUse{}, false
		if i >= 0 {
			u, ok = items[i].sequenceItem(text)
			ok = ok && !tail.refersTo(u.Name, i+1)
		}
		if rest.group(); !ok {
			whole := all[at : len(all)-len(rest)]
			u = SequenceUse{Text: whole.part()}
			if u.Expr, ok = whole.withoutColumns(text); !ok || whole.callOf(sequenceFunctions[:2]) >= 0 {
				return nil, problem.New(problem.Unsupported, "%s cannot be evaluated once for each row here", first.Name()).At(u.Text.At(text)).
					WithHint("use it in VALUES, SET or the outermost select list, in an expression without columns that is not sorted or grouped")
			}
		}
		for uses = append(uses, u); len(all) > 0 && all[0].Start < u.Text.End; {
			all.next()
		}
	}
	return uses, nil
}

// outerSelectList returns the items of a query and the clauses after them. It returns nothing if the
// query compares or combines its rows.
func (ts tokens) outerSelectList() (items []tokens, tail tokens) {
	ts.until("select")
	ts.next()
	if rest := ts; ts.peek().Is("distinct") || len(rest.until("union", "intersect", "except")) < len(ts) {
		return nil, nil
	}
	items = ts.until("from", "where", "group", "having", "window", "order", "limit", "offset", "fetch").list()
	if slices.ContainsFunc(items, func(item tokens) bool { return len(item) > 0 && item[len(item)-1].IsSymbol("*") }) && ts.refersTo("", 0) {
		return nil, nil // the numbers of the items are unknown
	}
	return items, ts
}

// refersTo reports whether GROUP BY or ORDER BY names an item of the select list. Number 0 is any.
func (ts tokens) refersTo(name string, number int) bool {
	ts.until("group", "order")
	return slices.ContainsFunc(ts.outside(), func(i int) bool {
		t := ts[i]
		return i > 0 && (ts[i-1].Is("by") || ts[i-1].IsSymbol(",")) &&
			(t.Is("all") || name != "" && t.Name() == name || t.Kind == TokenNumber && (number == 0 || t.Text == strconv.Itoa(number)))
	})
}

// sequenceItem translates an item of a select list that is one call, or an expression without columns.
func (ts tokens) sequenceItem(text string) (u SequenceUse, ok bool) {
	u = SequenceUse{Text: ts.part(), Name: ts[ts.callOf(sequenceFunctions)].Name()}
	if last := len(ts) - 1; ts[last].Name() != "" && ts[last-1].Is("as") {
		u.Name, ts = ts[last].Name(), ts[:last-1]
	} else if ts[last].Name() != "" && ts[last-1].IsSymbol(")") && !slices.ContainsFunc([]string{"end", "isnull", "notnull"}, ts[last].Is) {
		u.Name, ts = ts[last].Name(), ts[:last]
	}
	if u.Expr, ok = ts.withoutColumns(text); ok {
		return u, true
	}
	ts = ts.unwrapped()
	f := expr.Call{Name: ts.next().Name()}
	for _, arg := range ts.group().list() {
		n, ok := arg.withoutColumns(text)
		if arg.callOf(sequenceFunctions) < 0 {
			n, u.Inputs = expr.Column{Name: strconv.Itoa(len(u.Inputs))}, append(u.Inputs, arg.part())
		} else if !ok {
			return u, false
		}
		f.Args = append(f.Args, n)
	}
	u.Expr = f
	return u, IsSequenceFunction(f.Name) && len(ts) == 0
}

// withoutColumns parses an expression that does not depend on the rows of its query.
func (ts tokens) withoutColumns(text string) (expr.Node, bool) {
	n, err := Expr(ts.part().Of(text))
	if err != nil || slices.ContainsFunc(ts, func(t Token) bool { return t.IsSymbol("?") }) {
		return nil, false
	}
	constant := true
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		f, isCall := n.(expr.Call)
		_, isColumn := n.(expr.Column)
		constant = constant && !isColumn && (!isCall || builtin.FunctionKindOf(f.Name) != funckind.Aggregate)
		return n
	})
	return n, constant
}

// WithoutSequences returns a statement with the same parameters and result columns that calls no
// sequence function, so that it can be described.
func (p Piece) WithoutSequences() (Piece, error) {
	var words []word
	items, _ := p.tokens.outerSelectList()
	for ts := p.tokens; ts.callOf(sequenceFunctions) >= 0; {
		ts = ts[ts.callOf(sequenceFunctions):]
		name, end := ts.next(), "'')"
		rest := ts[1:]
		if !rest.peek().IsSymbol(")") {
			end = ", '')"
		}
		closing, kind := rest.closing(), "BIGINT"
		if name.Is("pg_get_serial_sequence") {
			kind = "TEXT"
		}
		if end += ") AS " + kind + ")"; slices.ContainsFunc(items, func(item tokens) bool { return item.part() == Part{name.Start, closing.End} }) {
			end += " AS " + name.Name()
		}
		if closing.Kind != TokenEnd {
			words = append(words, word{name.Start, len(name.Text), "CAST(length(concat"}, word{closing.Start, 1, end})
		}
	}
	if words == nil {
		return p, nil
	}
	err := p.rewrite(words)
	p.changes = postgresChanges(p.tokens)
	return p, err
}
