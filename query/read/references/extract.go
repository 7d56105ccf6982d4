package references

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/duck/duckerror"
	"kalamlog.dev/kalam/query/parse"
)

// Shape describes what a query references. It is derived from DuckDB's own syntax tree, so it
// includes everything that DuckDB would execute.
type Shape struct {
	Text      string // without the clauses in AsOf
	Tables    []*Table
	Stars     []*Star
	Columns   []Column
	Natural   bool            // the query has a NATURAL JOIN
	Literals  []int           // offsets of the literals in the tables' conditions
	AsOf      []parse.AsOf    // the time travel clauses of its tables
	Changes   []parse.Changes // the calls of CHANGES, of which Text has only the tables
	Nulls     []Null          // result columns that are untyped NULLs
	Pivots    []parse.Pivot   // their columns must be determined before the query runs
	Questions int             // number of ? parameters
	Arrows    []int           // offsets of arrows that need a higher precedence
	Clock     bool            // the query may read the current time
	Timed     bool            // it certainly does
	Ticking   string          // a call of it in the result or its order, outside comparisons and other than of the date, or empty
	Volatile  string          // a part whose result does not follow from the rows, the caller and the time, or empty
	Items     Items           // of the outermost query
	Ordered   bool            // the outermost query has ORDER BY

	references []reference      // see Reads
	havings    []map[string]any // the SELECTs that have HAVING
	names      map[string]bool  // of all sources and CTEs, in lower case
	root       map[string]any   // the syntax tree if the text has ||, for ByteJoins
}

// Table is one reference to a table in a query.
type Table struct {
	Schema, Name string // as parsed by DuckDB
	Alias        string
	Renamed      int        // number of leading columns that the alias renames
	At           int        // byte offset in the text; -1 if unknown
	CTE          bool       // it refers to a common table expression
	Listed       bool       // inside a select list, where DuckDB names the column after the text
	Where        []Conjunct // the supported conditions that result rows satisfy
}

// Star is one * in a select list, with the tables whose columns it may expand to directly.
type Star struct {
	At      int
	Tables  []*Table
	Exclude []string // already excluded by the user
	Columns bool     // COLUMNS(...)
}

// Column is one reference to a column in a query.
type Column struct {
	Names []string
	At    int
}

// syntaxTree is the result of DuckDB's json_serialize_sql.
type syntaxTree struct {
	Error      bool              `json:"error"`
	Type       string            `json:"error_type"`
	Message    string            `json:"error_message"`
	Position   string            `json:"position"`
	Statements []json.RawMessage `json:"statements"`
}

// Of parses a query with DuckDB and returns its Shape. It rejects a query that is not a SELECT, and
// functions and tables that no caller may use.
func Of(ctx context.Context, db *duck.DB, text string) (*Shape, error) {
	shape, _, err := analyze(ctx, db, text)
	return shape, err
}

// analyze is like Of, but also returns the syntax tree.
func analyze(ctx context.Context, db *duck.DB, text string) (*Shape, any, error) {
	pivots := parse.Pivots(text)
	text, clauses, err := parse.AsOfClauses(text)
	if err != nil {
		return nil, nil, err
	}
	text, changes, err := parse.ChangesCalls(text)
	if err != nil {
		return nil, nil, err
	}
	raw, err := db.SyntaxTree(ctx, named(text, pivots))
	if e, ok := errors.AsType[*duck.Error](err); ok && isOutOfMemory(e.Type) {
		return nil, nil, errParserMemory().Because(err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("parse query: %w", err)
	}
	var tree syntaxTree
	if err := json.Unmarshal([]byte(raw), &tree); err != nil {
		return nil, nil, fmt.Errorf("decode syntax tree: %w", err)
	}
	if tree.Error {
		return nil, nil, tree.problem(text, pivots)
	}
	if len(tree.Statements) != 1 {
		return nil, nil, problem.New(problem.SyntaxError, "expected one statement")
	}
	var root any
	if err := json.Unmarshal(tree.Statements[0], &root); err != nil {
		return nil, nil, fmt.Errorf("decode syntax tree: %w", err)
	}
	relocate(root, pivots)
	w := &walker{Shape: &Shape{Text: text, AsOf: clauses, Changes: changes, Pivots: pivots}}
	w.walk(root, scope{})
	if strings.Contains(text, "||") {
		w.root, _ = root.(map[string]any)
	}
	w.collect(root)
	w.Items = w.items(member(root.(map[string]any), "node"))
	w.Ordered = isOrdered(member(root.(map[string]any), "node"))
	w.Nulls = nullsOf(member(root.(map[string]any), "node"), nullScope{})
	return w.Shape, root, w.err
}

func isOutOfMemory(errorType string) bool { return strings.EqualFold(errorType, "out of memory") }

func errParserMemory() *problem.Error {
	return problem.New(problem.OutOfMemory, "there is not enough memory to parse the query").
		WithHint("shorten the query, retry when other queries have ended, or raise limits.query_memory")
}

func (t *syntaxTree) problem(text string, pivots []parse.Pivot) error {
	if isOutOfMemory(t.Type) {
		return errParserMemory()
	}
	if t.Type != "parser" && t.Type != "syntax" {
		p := problem.New(problem.Unsupported, "only queries that are one SELECT are supported here").At(1)
		// DuckDB executes a PIVOT as two statements unless it lists its values.
		if len(parse.Keywords(text, "pivot")) > 0 {
			p = p.WithHint("name the values that become columns: SELECT * FROM t PIVOT (count(*) FOR state IN ('new', 'paid') GROUP BY country)")
		}
		return p
	}
	at, err := strconv.Atoi(t.Position)
	if err != nil {
		at = len(text)
	}
	p := duckerror.Syntax(t.Message)
	switch {
	case p.Subject == "[":
		p = p.WithHint("names are quoted like \"this\"")
	case p.Subject == "," && isBehindLimit(text[:min(at, len(text))]):
		p = problem.New(problem.SyntaxError, "LIMIT takes one number").WithHint("write LIMIT 10 OFFSET 5")
	}
	return parse.ExplainSyntax(text, p.At(parse.CharPosition(text, unnamed(at, pivots))))
}

// isBehindLimit reports whether text ends with LIMIT and one token, like the part of MySQL's LIMIT
// 5, 10 before the comma.
func isBehindLimit(text string) bool {
	var last, before parse.Token
	for t := range parse.Tokens(text) {
		last, before = t, last
	}
	return last.Kind != parse.TokenEnd && before.Is("limit")
}

// Position converts a byte offset to a character position. It returns 0 if the offset is unknown.
func (s *Shape) Position(at int) int {
	if at < 0 {
		return 0
	}
	return parse.CharPosition(s.Text, at)
}

// SourceNames returns the lower-case names of all items of FROM clauses. The caller must not modify it.
func (s *Shape) SourceNames() map[string]bool { return s.names }

func isOrdered(node map[string]any) bool {
	modifiers, _ := node["modifiers"].([]any)
	return slices.ContainsFunc(modifiers, func(m any) bool {
		modifier, _ := m.(map[string]any)
		return modifier["type"] == "ORDER_MODIFIER"
	})
}
