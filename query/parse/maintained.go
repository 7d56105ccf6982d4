package parse

import (
	"fmt"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// EachElement(list, test) evaluates test for each element, which it reads as ElementName. The results
// are in any order, because they are the operand of ANY or ALL. Only ParseMaintained produces this call.
const (
	EachElement = "pg_each"
	ElementName = "pg_item"
)

// ParseMaintained is ParseRelational for the query of an incremental view, or of a plain view within it.
// It also accepts grouping sets, IGNORE NULLS, and count(DISTINCT (a, b)).
//
// PostgreSQL's dialect wraps a scalar subquery in a branch of CASE, so that DuckDB counts its rows only
// if the branch is taken. A view does so anyway, and cannot run the lambda, so the wrapper is removed:
//
//	list_extract(list_transform((SELECT ... FROM (subquery) AS s), lambda x: (CASE WHEN pg_single_row ...)), 1)
func ParseMaintained(sql string) (*Relational, error) {
	pieces, err := Split(sql)
	if err != nil || len(pieces) != 1 || !strings.Contains(sql, "lambda") {
		return parseRelational(sql, true)
	}
	all, text := pieces[0].tokens, []byte(pieces[0].text)
	for i := range all {
		respellQuantified(text, all[i:])
		if call, subquery := guardedScalar(all[i:]); subquery != nil {
			for at := call[0].Start; at < call[len(call)-1].End; at++ {
				if at < subquery[0].Start || at >= subquery[len(subquery)-1].End {
					text[at] = ' '
				}
			}
		}
	}
	return parseRelational(string(text), true)
}

// respellQuantified writes a call of EachElement to text if rest starts like the translation of LIKE ANY:
//
//	ANY ([coalesce(]list_transform(list, lambda pg_item: test)
func respellQuantified(text []byte, rest []Token) {
	if len(rest) < 6 || !rest[0].isAny("any all") || !rest[1].IsSymbol("(") {
		return
	}
	call := rest[2:]
	if call[0].Is("coalesce") {
		call = call[2:]
	}
	if !call[0].Is("list_transform") {
		return
	}
	call = throughParenthesis(call)
	i := slices.IndexFunc(call, func(t Token) bool { return t.Is("lambda") })
	if i >= 0 && call[i+1].Is(ElementName) {
		copy(text[call[0].Start:], fmt.Sprintf("%*s", call[0].End-call[0].Start, EachElement))
		copy(text[call[i].Start:], strings.Repeat(" ", call[i+2].End-call[i].Start))
	}
}

// guardedScalar returns the wrapper with which rest starts and the subquery in it, or nil.
func guardedScalar(rest []Token) (call, subquery []Token) {
	if len(rest) < 6 || !rest[0].Is("list_extract") || !rest[2].Is("list_transform") || !rest[5].Is("select") {
		return nil, nil
	}
	call = throughParenthesis(rest)
	counted := throughParenthesis(rest[4:])
	from := slices.IndexFunc(counted, func(t Token) bool { return t.Is("from") })
	if from < 0 || !slices.ContainsFunc(call[min(len(call), 4+len(counted)):], func(t Token) bool { return t.Is("pg_single_row") }) {
		return nil, nil
	}
	return call, throughParenthesis(counted[from+1:])
}

// throughParenthesis returns the tokens up to the end of the first parenthesis, or nil.
func throughParenthesis(rest []Token) []Token {
	depth := 0
	for i, t := range rest {
		switch {
		case t.IsSymbol("("):
			depth++
		case t.IsSymbol(")") && depth == 1:
			return rest[:i+1]
		case t.IsSymbol(")"):
			depth--
		}
	}
	return nil
}

// markIgnoredNulls returns the changes that turn IGNORE NULLS into a last argument.
func markIgnoredNulls(ts tokens) (all []change) {
	for i, t := range ts {
		if t.IsSymbol(")") && ts[:i].endWith("ignore", "nulls") {
			all = append(all, change{ts[i-2].Start, ts[i-1].End, `, "` + marker + `"`, hiddenNothing})
		}
	}
	return all
}

// termArguments sets the arguments of an aggregate or a window function.
func (t *translator) termArguments(term *Term, args []*pg.Node) (err error) {
	switch last := len(args) - 1; {
	case !t.maintained || last < 0:
	case slices.Equal(names(args[last].GetColumnRef().GetFields()), []string{marker}):
		if term.Name != "first_value" && term.Name != "last_value" {
			return lacks(term.Name + " with IGNORE NULLS")
		}
		args, term.SkipsNulls = args[:last], true
	case term.Name == "count" && args[0].GetRowExpr() != nil:
		fields, err := t.nodes(args[0].GetRowExpr().Args)
		term.Args = []expr.Node{expr.Call{Name: RecordFunction, Args: fields}}
		return err
	}
	term.Args, err = t.nodes(args)
	return err
}
