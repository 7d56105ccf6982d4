package invoke

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// span is the range of the tokens from start to before end.
type span struct{ start, end int }

// effectsLast returns a replacement for the condition after WHERE or HAVING, in which the functions with
// effects wait for the other operands of AND, as in package evalorder. It is empty if there are none.
func (r *resolver) effectsLast(keyword int) (text string, whole span) {
	whole = span{keyword + 1, keyword + 1}
	for !r.endsCondition(whole.end) {
		whole.end = r.after(whole.end)
	}
	// A parameter without a number can be neither moved nor repeated.
	if !r.hasEffects(whole) || r.contains(whole, func(i int) bool { return r.at(i).IsSymbol("?") }) {
		return "", whole
	}
	var outside, guard, late []string
	if r.at(keyword).Is("having") { // DuckDB would apply a condition without aggregates to the input rows
		guard = append(guard, "count(*) >= 0")
	}
	for _, s := range r.conjuncts(whole) {
		switch c := "(" + r.rewrite(s.start, s.end) + ")"; {
		case r.contains(s, r.needsOwnCondition):
			outside = append(outside, c)
		case r.hasEffects(s):
			late = append(late, c)
		case r.contains(s, r.mayVary):
			guard = append(guard, c)
		default:
			outside, guard = append(outside, c), append(guard, c)
		}
	}
	all := slices.Concat(guard, late)
	if last := len(all) - 1; len(late) > 0 && last > 0 {
		all = []string{"CASE WHEN " + strings.Join(all[:last], " AND ") + " THEN " + all[last] + " END"}
	}
	return strings.Join(append(outside, all...), " AND "), whole
}

// isKeyword is isAny for a token that is not qualified.
func (r *resolver) isKeyword(i int, words string) bool {
	return isAny(r.at(i), words) && !r.at(i-1).IsSymbol(".")
}

func (r *resolver) endsCondition(i int) bool {
	t, next := r.at(i), r.at(i+1)
	return t.Kind == parse.TokenEnd || t.IsSymbol(")") || t.IsSymbol(";") ||
		r.isKeyword(i, "select having window qualify order limit offset fetch for union intersect except returning on do using") ||
		t.Is("group") && next.Is("by") || r.isKeyword(i, "with") && !next.Is("time")
}

// conjuncts returns the operands of AND in a condition, or the condition itself.
func (r *resolver) conjuncts(s span) (all []span) {
	var ands []int
	cases, between := 0, false
	for i := s.start; i < s.end; i = r.after(i) {
		switch {
		case r.isKeyword(i, "case"):
			cases++
		case r.isKeyword(i, "end"):
			cases--
		case cases > 0:
		case r.isKeyword(i, "or"), r.at(i).IsSymbol(","):
			return []span{s}
		case r.isKeyword(i, "between"):
			between = true
		case r.isKeyword(i, "and") && between:
			between = false
		case r.isKeyword(i, "and"):
			ands = append(ands, i)
		}
	}
	if len(ands) == 0 {
		if r.at(s.start).IsSymbol("(") && r.after(s.start) == s.end && !r.beginsQuery(s.start+1) && !r.at(s.start+1).IsSymbol("(") {
			return r.conjuncts(span{s.start + 1, s.end - 1})
		}
		return []span{s}
	}
	for _, end := range append(ands, s.end) {
		all, s.start = append(all, r.conjuncts(span{s.start, end})...), end+1
	}
	return all
}

func (r *resolver) contains(s span, test func(i int) bool) bool {
	for i := s.start; i < s.end; i++ {
		if test(i) {
			return true
		}
	}
	return false
}

func (r *resolver) beginsQuery(i int) bool {
	return r.at(i-1).IsSymbol("(") && isAny(r.at(i), "select with from values table")
}

// called returns the users' functions that a token may call.
func (r *resolver) called(name int) []*routinedef.Routine {
	if !r.at(name + 1).IsSymbol("(") {
		return nil
	}
	return r.overloads(r.at(name-2), r.at(name-1), r.at(name))
}

// hasEffects reports whether an expression calls a function with effects outside of its subqueries.
func (r *resolver) hasEffects(s span) bool {
	for i := s.start; i < s.end; i++ {
		if r.beginsQuery(i + 1) {
			i = r.after(i) - 1
		} else if len(r.called(i)) > 0 && mayHaveEffects(r.Options, r.at(i).Name(), map[string]bool{}) {
			return true
		}
	}
	return false
}

// mayVary reports whether a token begins something that must be evaluated only once.
func (r *resolver) mayVary(i int) bool {
	name := r.at(i).Name()
	return r.beginsQuery(i) || r.at(i+1).IsSymbol("(") && (parse.IsSequenceFunction(name) || builtin.FunctionKindOf(name) == funckind.Random) ||
		slices.ContainsFunc(r.called(i), func(f *routinedef.Routine) bool { return f.Volatility == routinedef.Volatile })
}

// needsOwnCondition reports whether a token may belong to the expected version of a write, or to an expression
// that DuckDB repeats for several columns.
func (r *resolver) needsOwnCondition(i int) bool {
	return r.at(i).Name() == datafile.OffsetColumn || r.at(i).Is("columns") && r.at(i+1).IsSymbol("(")
}
