package sqltree

import "strings"

// Kind is the construct that a Node stands for.
type Kind uint8

// The kinds of nodes, with their arguments.
const (
	Opaque   Kind = iota // SQL that only DuckDB reads
	Constant             // a number, NULL, true or false
	String               // a string, whose value is Text
	Param                // Text is its number
	Word                 // a keyword, or a name without quotes
	Name                 // a name in quotes
	Path                 // a qualified name
	List
	Group // an operand or query in parentheses, or a row

	Prefix // Text is the operator
	Infix  // two or more operands
	Postfix
	Escape // a pattern and its escape character
	Cast   // Text is the type
	Array
	Case // an optional operand, When..., Else
	When
	Else
	Call       // Text is the function
	Field      // a named argument
	Lambda     // Text is its parameter
	Exists     // Query
	ArrayQuery // Query

	Aggregate   // Distinct, List, OrderBy; also a window function
	WithinGroup // Aggregate, OrderBy
	Filter      // a call and a condition
	Over        // a call and a Window
	Window      // PartitionBy, OrderBy, Frame, Exclude
	PartitionBy
	Frame     // Text is the unit; an end is Preceding, Following or a Word
	Preceding // a distance, or the Word UNBOUNDED
	Following
	Exclude

	Query // its clauses in order; also those of a write
	With  // As..., each with a Name and a query
	WithRecursive
	Select // Distinct or DistinctOn, List
	Distinct
	DistinctOn
	Set    // two queries; Text is an operator such as UNION ALL
	Values // Group...
	From
	Where
	GroupBy
	GroupingSet // Text precedes the parenthesis
	Having
	OrderBy
	Desc
	NullsFirst
	Limit
	Offset
	Locking // Text has the clauses, such as FOR UPDATE

	As      // an item and its name
	Columns // As, and a Group of column names
	Lateral
	Join // Text is INNER, LEFT, RIGHT, FULL or CROSS
	On   // a Join and its condition

	Insert     // the table; a Group of columns follows this clause
	Overriding // Text is SYSTEM or USER
	DefaultValues
	OnConflict // OnConstraint, or Group and Where; DoNothing or DoUpdate
	OnConstraint
	DoNothing
	DoUpdate // Assignments, Where
	Update
	Assignments // Infix..., each with a Name or a Group of them, and a value
	Delete
	Using
	Returning // List
	Clause    // of MERGE; Text has its keywords

	Excerpt  // Text is copied from a statement; the argument, if any, is the tree of that text
	Joined   // pieces of text
	Internal // a column that the server reads for itself; see parse.Select

	Hole   // a place in a template
	splice // its arguments replace it in its parent
)

// layouts has what is printed before, between and after the arguments. @ stands for the node's text.
var layouts = [...]struct{ open, between, end string }{
	Opaque:   {"@", "", ""},
	Constant: {"@", "", ""},
	String:   {"'@'", "", ""},
	Param:    {"$@", "", ""},
	Word:     {"@", "", ""},
	Name:     {`"@"`, "", ""},
	Path:     {"", ".", ""},
	List:     {"", ", ", ""},
	Group:    {"(", ", ", ")"},

	Prefix:     {"@ ", "", ""},
	Infix:      {"", " @ ", ""},
	Postfix:    {"", "", " @"},
	Escape:     {"", " ESCAPE ", ""},
	Cast:       {"CAST(", "", " AS @)"},
	Array:      {"ARRAY[", ", ", "]"},
	Case:       {"CASE ", " ", " END"},
	When:       {"WHEN ", " THEN ", ""},
	Else:       {"ELSE ", "", ""},
	Call:       {"@(", ", ", ")"},
	Field:      {"@ := ", "", ""},
	Lambda:     {"lambda @: ", "", ""},
	Exists:     {"EXISTS (", "", ")"},
	ArrayQuery: {"ARRAY(", "", ")"},

	Aggregate:   {"@(", " ", ")"},
	WithinGroup: {"", " WITHIN GROUP (", ")"},
	Filter:      {"", " FILTER (WHERE ", ")"},
	Over:        {"", " OVER ", ""},
	Window:      {"(", " ", ")"},
	PartitionBy: {"PARTITION BY ", ", ", ""},
	Frame:       {"@ BETWEEN ", " AND ", ""},
	Preceding:   {"", "", " PRECEDING"},
	Following:   {"", "", " FOLLOWING"},
	Exclude:     {"EXCLUDE @", "", ""},

	Query:         {"", " ", ""},
	With:          {"WITH ", ", ", ""},
	WithRecursive: {"WITH RECURSIVE ", ", ", ""},
	Select:        {"SELECT ", " ", ""},
	Distinct:      {"DISTINCT", "", ""},
	DistinctOn:    {"DISTINCT ON (", ", ", ")"},
	Set:           {"", " @ ", ""},
	Values:        {"VALUES ", ", ", ""},
	From:          {"FROM ", ", ", ""},
	Where:         {"WHERE ", "", ""},
	GroupBy:       {"GROUP BY ", ", ", ""},
	GroupingSet:   {"@(", ", ", ")"},
	Having:        {"HAVING ", "", ""},
	OrderBy:       {"ORDER BY ", ", ", ""},
	Desc:          {"", "", " DESC"},
	NullsFirst:    {"", "", " NULLS FIRST"},
	Limit:         {"LIMIT ", "", ""},
	Offset:        {"OFFSET ", "", ""},
	Locking:       {"@", "", ""},

	As:      {"", " AS ", ""},
	Columns: {"", " ", ""},
	Lateral: {"LATERAL ", "", ""},
	Join:    {"", " @ JOIN ", ""},
	On:      {"", " ON ", ""},

	Insert:        {"INSERT INTO ", "", ""},
	Overriding:    {"OVERRIDING @ VALUE", "", ""},
	DefaultValues: {"DEFAULT VALUES", "", ""},
	OnConflict:    {"ON CONFLICT ", " ", ""},
	OnConstraint:  {"ON CONSTRAINT ", "", ""},
	DoNothing:     {"DO NOTHING", "", ""},
	DoUpdate:      {"DO UPDATE ", " ", ""},
	Update:        {"UPDATE ", "", ""},
	Assignments:   {"SET ", ", ", ""},
	Delete:        {"DELETE FROM ", "", ""},
	Using:         {"USING ", ", ", ""},
	Returning:     {"RETURNING ", "", ""},
	Clause:        {"@ ", " ", ""},

	Excerpt:  {"@", "", ""},
	Joined:   {"", "", ""},
	Internal: {"", "", ""},

	Hole:   {"$@", "", ""},
	splice: {"", ", ", ""},
}

// String prints the tree in Kalam's dialect.
func (n *Node) String() string {
	if n == nil {
		return ""
	}
	var b strings.Builder
	b.Grow(n.size)
	n.Print(&b, nil)
	return b.String()
}

// Print appends the text of the tree to b. It calls visit, which may be nil, before it prints a node.
func (n *Node) Print(b *strings.Builder, visit func(*Node)) {
	if visit != nil {
		visit(n)
	}
	if n.Kind == Excerpt {
		b.WriteString(n.Text)
		return
	}
	l, text := &layouts[n.Kind], n.Text
	if n.Kind == String || n.Kind == Name {
		quote := l.open[:1]
		text = strings.ReplaceAll(text, quote, quote+quote)
	}
	write := func(layout string) {
		before, after, found := strings.Cut(layout, "@")
		b.WriteString(before)
		if found {
			b.WriteString(text)
			b.WriteString(after)
		}
	}
	write(l.open)
	for i, arg := range n.Args {
		if i > 0 {
			write(l.between)
		}
		arg.Print(b, visit)
	}
	write(l.end)
}
