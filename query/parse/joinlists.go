package parse

import "slices"

// ListComparisons names the comparison operators in the macros that JoinListEdits calls, which are
// kalam_any_NAME(value, list) and kalam_all_NAME(value, list).
func ListComparisons() map[string]string {
	return map[string]string{"=": "eq", "<>": "ne", "<": "lt", "<=": "le", ">": "gt", ">=": "ge"}
}

// longestSearchedList is the number of bytes up to which a list is searched for each row. A longer
// one is a constant, for which a join is faster.
const longestSearchedList = 1000

// JoinListEdits replaces x = ANY (list) and its relatives in the ON clauses of a query with an outer
// join. DuckDB would plan them as subqueries, which can end in an internal error there. An opening
// precedes other edits at its offset, and a replacement follows them.
func JoinListEdits(text string) (openings, replacements []Edit) {
	if len(Keywords(text, "any", "all")) == 0 || len(Keywords(text, "left", "right", "full")) == 0 {
		return nil, nil
	}
	e := &richEditor{dialect: dialect{all: scan(text)}, partner: map[int]int{}}
	e.matchBrackets()
	hasOuterJoin, end := false, 0
	for i, t := range e.all {
		hasOuterJoin = hasOuterJoin || t.Is("join") && e.at(i-1).isAny("left right full outer")
		if t.Is("on") && !e.at(i-1).Is("distinct") {
			end = max(end, e.endOfJoinCondition(i+1))
		}
		if i >= end {
			continue
		}
		if macro, left, list := e.listComparison(i); macro != "" {
			at := e.all[left].Start
			openings = append(openings, Edit{Part: Part{at, at}, With: " " + macro + "("})
			replacements = append(replacements, Edit{Part: Part{t.Start, e.all[list].End}, With: ", "})
		}
	}
	if !hasOuterJoin {
		return nil, nil
	}
	return openings, replacements
}

// endOfJoinCondition returns the index of the first token from i on that does not belong to an ON clause.
func (e *richEditor) endOfJoinCondition(i int) int {
	const clauses = "join where group having qualify window order limit offset union intersect except"
	for ; i < len(e.all); i++ {
		if other, paired := e.partner[i]; paired && other > i {
			i = other
		} else if paired || e.all[i].IsSymbol(",") || e.all[i].isAny(clauses) {
			break
		}
	}
	return i
}

// listComparison returns the macro for the operator at the index op, the index of its left operand, and
// that of the parenthesis before its list. The macro is empty if the comparison must stay as it is.
func (e *richEditor) listComparison(op int) (macro string, left, list int) {
	size := e.comparisonAt(op)
	quantifier, list := e.at(op+size), op+size+1
	if size == 0 || !e.all[op].isOperator() || !quantifier.isAny("any all") || e.partner[list] <= list+1 {
		return "", 0, 0
	}
	name, left := ListComparisons()[e.all[op:].operator()], e.extent(op-1, -1)+1
	value, elements := e.all[left:op], e.all[list+1:e.partner[list]]
	// The value becomes part of a lambda, which runs for each element and allows no subquery.
	isQuery := func(t Token) bool { return t.isAny("select from values table") }
	varies := func(t Token) bool { return isQuery(t) || t.isAny("pg_call random") }
	mayBeLong := func(t Token) bool { return isQuery(t) || t.Kind == TokenParam || t.IsSymbol("?") }
	isUntyped := len(elements) == 1 && (elements[0].Kind == TokenString || elements[0].Is("null"))
	if name == "" || len(value) == 0 || isUntyped || slices.ContainsFunc(value, varies) || slices.ContainsFunc(elements, mayBeLong) ||
		elements[len(elements)-1].End-elements[0].Start > longestSearchedList {
		return "", 0, 0
	}
	return "kalam_" + folded(quantifier) + "_" + name, left, list
}
