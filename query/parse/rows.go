package parse

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// DuckDB compares rows such as (a, b) as values, in which NULL is equal to NULL and greater than
// all else. The standard compares them field by field, so a NULL can make the result NULL. Package
// expr has no rows at all. A comparison of rows is therefore replaced by comparisons of their
// fields, which all parsers read alike and which can use an index.

const (
	// maxRowText bounds the bytes of a statement after its row comparisons are replaced. Replacing
	// repeats fields, and those may contain row comparisons again.
	maxRowText = 16 << 20
	// maxPasses bounds the rounds of replacements, of which each level of nested rows takes one.
	maxPasses = 10
	// fewChoices is the length up to which a list of rows becomes a plain OR.
	fewChoices = 16
)

// row holds the fields of a row constructor, each as the text of an operand.
type row []string

// rowWords returns the replacements for the outermost row comparisons of a statement, in order.
func rowWords(text string, statement tokens) ([]word, error) {
	type level struct {
		open    int  // index of the opening bracket
		assigns bool // within a SET clause, where (a, b) = (1, 2) is an assignment
	}
	var words []word
	levels := append(make([]level, 0, 8), level{})
	size := len(text)
	for i := 0; i < len(statement); i++ {
		t, top := statement[i], len(levels)-1
		switch nesting := t.nesting(); {
		case nesting > 0:
			levels = append(levels, level{open: i})
		case nesting < 0 && top > 0:
			open := levels[top].open
			if levels = levels[:top]; !statement[i+1:].peek().beginsComparison() {
				continue
			}
			start, ok := statement.rowStart(open, levels[top-1].assigns)
			rest := statement[start:]
			with := ""
			if ok {
				with = rest.rowComparison(text)
			}
			if with == "" || statement[start:len(statement)-len(rest)].callsRandom() { // fields are repeated
				continue
			}
			if size += len(with); size > maxRowText {
				return nil, problem.New(problem.Unsupported, "the row comparisons of the statement are too long").At(CharPosition(text, t.Start))
			}
			i = len(statement) - len(rest) - 1
			whole := statement[start : i+1].part()
			for len(words) > 0 && words[len(words)-1].at >= whole.Start {
				words = words[:len(words)-1] // the next pass replaces those inside
			}
			words = append(words, word{whole.Start, whole.End - whole.Start, "(" + with + ")"})
		case t.Is("set"), t.Is("returning"):
			levels[top].assigns = t.Is("set")
		}
	}
	return words, nil
}

func (t Token) beginsComparison() bool {
	if t.Kind == TokenSymbol {
		return strings.Contains("<=>!", t.Text)
	}
	return slices.ContainsFunc([]string{"is", "isnull", "notnull", "in", "not", "between"}, t.Is)
}

// rowStart returns the index at which a row would begin whose parenthesis is at index open. ok is
// false if no operand begins there.
func (ts tokens) rowStart(open int, assigns bool) (start int, ok bool) {
	if open > 0 && ts[open-1].Is("row") {
		open--
	}
	if open == 0 {
		return 0, false
	}
	switch before := ts[open-1]; {
	case before.Is("set"), before.Is("in"), before.Is("values"), assigns && before.IsSymbol(","):
		return open, false
	case before.Is("on") && slices.ContainsFunc(ts[:open], func(t Token) bool { return t.Is("pivot") }):
		return open, false
	default:
		return open, before.beforeOperand() && !ts[:open].endInASOFJoin()
	}
}

// endInASOFJoin reports whether the last clause that begins in ts is an ASOF JOIN. Such a join
// needs its inequality as a single comparison.
func (ts tokens) endInASOFJoin() bool {
	ts = ts[max(len(ts)-200, 0):] // keeps a long list of comparisons linear
	for i, t := range slices.Backward(ts) {
		switch {
		case t.Is("join"):
			return slices.ContainsFunc(ts[max(i-3, 0):i], func(t Token) bool { return t.Is("asof") })
		case t.Is("where"), t.Is("select"), t.Is("having"), t.Is("by"), t.Is("qualify"), t.Is("set"), t.Is("values"):
			return false
		}
	}
	return false
}

// callsRandom reports whether ts has a function that returns another value each time.
func (ts tokens) callsRandom() bool {
	return ts.callOf([]string{"random", "uuid", "gen_random_uuid", "uuidv4", "uuidv7", "uuid_v7", "pg_gen_random_uuid"}) >= 0
}

// row takes a row constructor. It returns nil if ts begins with something else.
func (ts *tokens) row(text string) row {
	named := ts.accept("row")
	group := ts.group()
	if len(group) == 0 || slices.Contains(queryWords(), group[0].Name()) && group[0].Kind == TokenWord {
		return nil
	}
	fields := group.list()
	if len(fields) == 1 && !named {
		if inner := group.row(text); len(group) == 0 {
			return inner // a row in parentheses
		}
		return nil
	}
	out := make(row, len(fields))
	for i, f := range fields {
		if len(f) == 0 || f[len(f)-1].IsSymbol("*") {
			return nil
		}
		if out[i] = f.part().Of(text); len(f) > 1 {
			out[i] = "(" + out[i] + ")"
		}
	}
	return out
}

// group takes the tokens in parentheses and returns them. It returns nil if there are none.
func (ts *tokens) group() tokens {
	if !ts.next().IsSymbol("(") {
		return nil
	}
	all := *ts
	if ts.closing().Kind == TokenEnd {
		return nil
	}
	return all[:len(all)-len(*ts)-1]
}

// accept takes the next token if it is the keyword.
func (ts *tokens) accept(word string) bool {
	if !ts.peek().Is(word) {
		return false
	}
	ts.next()
	return true
}

// rowComparison takes a comparison of rows and returns the same condition over their fields. It
// returns "" if ts begins with something else.
func (ts *tokens) rowComparison(text string) string {
	left := ts.row(text)
	if left == nil {
		return ""
	}
	var with string
	if op := ts.operator(); op != "" {
		*ts = (*ts)[len(op):]
		if next := ts.peek(); next.Is("any") || next.Is("some") || next.Is("all") {
			with = ts.rowQuantified(text, left, op)
		} else {
			with = left.compare(op, ts.row(text))
		}
	} else if ts.peek().Is("is") || ts.peek().Is("isnull") || ts.peek().Is("notnull") {
		with = ts.rowTest(text, left)
	} else {
		not := ts.accept("not")
		if with = ts.rowMembership(text, left); not && with != "" {
			with = "NOT (" + with + ")"
		}
	}
	if next := ts.peek(); next.IsSymbol(":") || next.IsSymbol(".") || next.IsSymbol("[") {
		return "" // the last row is only a part of an operand
	}
	return with
}

// rowTest takes IS [NOT] NULL or IS [NOT] DISTINCT FROM a row.
func (ts *tokens) rowTest(text string, left row) string {
	first := ts.next()
	is := " IS "
	if first.Is("notnull") || first.Is("is") && ts.accept("not") {
		is = " IS NOT "
	}
	switch {
	case !first.Is("is") || ts.accept("null"):
		return left.each(is, slices.Repeat(row{"NULL"}, len(left)), " AND ")
	case !ts.accept("distinct") || !ts.accept("from"):
		return ""
	case is == " IS ":
		return left.each(" IS DISTINCT FROM ", ts.row(text), " OR ")
	}
	return left.each(" IS NOT DISTINCT FROM ", ts.row(text), " AND ")
}

// rowMembership takes BETWEEN two rows, or IN a list of rows.
func (ts *tokens) rowMembership(text string, left row) string {
	if ts.accept("between") {
		low := left.compare(">=", ts.row(text))
		if low == "" || !ts.accept("and") {
			return ""
		}
		if high := left.compare("<=", ts.row(text)); high != "" {
			return low + " AND " + high
		}
		return ""
	}
	if !ts.accept("in") {
		return ""
	}
	var choices, firsts []string
	size := 0
	for _, item := range ts.group().list() {
		right := item.row(text)
		equal := left.compare("=", right)
		if equal == "" || len(item) > 0 {
			return ""
		}
		choices, firsts = append(choices, equal), append(firsts, right[0])
		if size += len(equal); size > maxRowText {
			break // rowWords refuses it
		}
	}
	if len(choices) <= fewChoices {
		return anyOf(choices)
	}
	// DuckDB's optimizer takes more than quadratic time for a long OR, unless that is within a call.
	// The IN does not change the result, and excludes most rows by a hash table or an index.
	return left[0] + " IN (" + strings.Join(firsts, ", ") + ") AND coalesce(" + anyOf(choices) + ", NULL)"
}

// anyOf joins conditions with OR as a balanced tree, because the parsers limit the depth.
func anyOf(conditions []string) string {
	if len(conditions) <= fewChoices {
		return strings.Join(conditions, " OR ")
	}
	half := len(conditions) / 2
	return "(" + anyOf(conditions[:half]) + ") OR (" + anyOf(conditions[half:]) + ")"
}

// compare returns the condition r op other. It returns "" if op is no comparison, or if the rows
// differ in length.
func (r row) compare(op string, other row) string {
	switch {
	case op == "=" || op == "==":
		return r.each(" = ", other, " AND ")
	case op == "<>" || op == "!=":
		return r.each(" <> ", other, " OR ")
	case len(r) != len(other) || !slices.Contains([]string{"<", "<=", ">", ">="}, op):
		return ""
	}
	// (a, b) < (c, d) is a <= c AND (a < c OR b < d), whose first part is a range of an index.
	var b strings.Builder
	last := len(r) - 1
	for i := range last {
		b.WriteString(r[i] + " " + op[:1] + "= " + other[i] + " AND (" + r[i] + " " + op[:1] + " " + other[i] + " OR ")
	}
	return b.String() + r[last] + " " + op + " " + other[last] + strings.Repeat(")", last)
}

// each applies op to each pair of fields and joins the results. It returns "" if the rows differ in
// length.
func (r row) each(op string, other row, join string) string {
	if len(r) != len(other) {
		return ""
	}
	parts := make([]string, len(r))
	for i := range r {
		parts[i] = r[i] + op + other[i]
	}
	return strings.Join(parts, join)
}

// numberedWords returns the replacements that turn the parameters ? into $1, $2 and so on, which
// can be repeated.
func numberedWords(statement tokens) []word {
	var words []word
	for i, t := range statement {
		if t.IsSymbol("?") && statement[i+1:].peek().Kind != TokenNumber {
			words = append(words, word{t.Start, 1, " $" + strconv.Itoa(len(words)+1) + " "})
		}
	}
	return words
}

// rowQuantified takes ANY or ALL and a subquery, and returns the condition that compares left with
// each of its rows field by field. It returns "" where DuckDB's own comparison has to stay.
func (ts *tokens) rowQuantified(text string, left row, op string) string {
	quantifier, query := ts.next(), ts.group()
	all := quantifier.Is("all")
	isIn := all && (op == "<>" || op == "!=") || !all && op == "=" // which DuckDB has right
	if isIn || !query.peek().IsSymbol("(") && !slices.Contains(queryWords(), query.peek().Name()) {
		return ""
	}
	// The fields move into a subquery, where these would refer to its rows.
	if len(Keywords(strings.Join(left, " "), "count", "over")) > 0 {
		return ""
	}
	right := make(row, len(left))
	for i := range right {
		right[i] = "kalam_field" + strconv.Itoa(i+1)
	}
	each := left.compare(op, right)
	if each == "" {
		return ""
	}
	// The UNION fails unless the subquery has as many columns as the row.
	rows := "(" + query.part().Of(text) + ") UNION ALL SELECT NULL" + strings.Repeat(", NULL", len(left)-1) + " WHERE false"
	return "true = " + quantifier.Text + " (SELECT " + each + " FROM (" + rows + ") AS kalam_rows (" + strings.Join(right, ", ") + "))"
}
