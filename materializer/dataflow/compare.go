package dataflow

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// This file answers the questions that decide how one plan can replace or read another.

// SameSchedule reports whether rows enter the results of two generations at the same times.
func SameSchedule(one, other *catalog.Generation) (bool, error) {
	var entries [2]meaning
	for i, g := range []*catalog.Generation{one, other} {
		a, err := analyze(g)
		if err != nil {
			return false, err
		}
		for _, op := range a.operators {
			for _, b := range op.Bounds {
				if op.Op == flowplan.Temporal && !b.Leaves {
					entries[i].rows = append(entries[i].rows, termOf(b.Offset, clockTerm(b.Clock), a.input(op).columns[b.Column]))
				}
			}
		}
	}
	return entries[0].rowSet().equals(entries[1].rowSet()), nil
}

// IsStateless reports whether the results of a stored plan for a row do not depend on earlier rows.
func IsStateless(plan []byte) bool {
	p, err := Compile(plan)
	return err == nil && p.IsStateless()
}

// IsStateless reports whether p has operators, and none of them has state.
func (p *Program) IsStateless() bool {
	return len(p.operators) > 0 && !slices.ContainsFunc(p.operators, func(op *operator) bool {
		return !slices.Contains([]flowplan.Op{flowplan.Source, flowplan.Unit, flowplan.Filter, flowplan.Project, flowplan.Union, flowplan.Expand}, op.Op)
	})
}

// IsPerEvent reports whether each result row of g follows from one event and lookups by key.
func IsPerEvent(g *catalog.Generation) bool {
	a, err := analyze(g)
	return err == nil && a.result().events && !a.result().opaque
}

// SameEvents reports whether two plans are IsPerEvent, and give the same events the same keys. key has
// the result columns of the table's key.
func SameEvents(old, next *catalog.Generation, key []int) bool {
	if !IsPerEvent(old) || !IsPerEvent(next) || old.Lateness > 0 && next.Lateness == 0 {
		return false
	}
	from, _ := analyze(old)
	to, _ := analyze(next)
	keepsIDs := to.AppendOnly() || to.firstOf(flowplan.Union) == nil && to.firstOf(flowplan.Expand) == nil
	return keepsIDs && from.result().rowSet().equals(to.result().rowSet()) &&
		!slices.ContainsFunc(key, func(i int) bool { return !from.results()[i].equals(to.results()[i]) })
}

// Diverges is Program.Diverges for a stored plan, which may be nil.
func Diverges(plan []byte, progress *Progress) string {
	p, err := Compile(plan)
	if err != nil {
		return ""
	}
	return p.Diverges(progress)
}

// Freezes reports whether a stored plan joins a table under a lateness. It Diverges even after a rebuild.
func Freezes(plan []byte) bool {
	p, err := Compile(plan)
	return err == nil && p.firstOf(flowplan.Freeze) != nil
}

// WithLatenessOf returns the stored plan old with the Lateness of next, or nil unless both have the
// same operators. The result can continue with the state of old.
func WithLatenessOf(old, next []byte) []byte {
	var from, to Plan
	if json.Unmarshal(old, &from) != nil || json.Unmarshal(next, &to) != nil || (from.Lateness == nil) != (to.Lateness == nil) {
		return nil
	}
	from.Lateness = to.Lateness
	changed, _ := json.Marshal(from) // it was decoded from JSON
	from.Inherits = nil
	if bare, _ := json.Marshal(from); !SamePlan(bare, next) {
		return nil
	}
	return changed
}

// SamePlan reports whether two stored plans differ at most in the names of their columns.
func SamePlan(one, other []byte) bool {
	tokens := anonymous(one)
	return tokens != nil && slices.Equal(tokens, anonymous(other))
}

// anonymous returns the tokens of a stored plan with numbers for its columns, or nil if it is invalid.
func anonymous(plan []byte) (all []json.Token) {
	p, err := Compile(plan)
	if err != nil {
		return nil
	}
	numbers := map[string]string{}
	for _, op := range p.operators {
		for _, f := range op.fields {
			numbers[f.Name] = cmp.Or(numbers[f.Name], strconv.Itoa(len(numbers)))
		}
	}
	in := json.NewDecoder(bytes.NewReader(plan))
	in.UseNumber()
	var key string // the previous token
	for t, err := in.Token(); err == nil; t, err = in.Token() {
		text, _ := t.(string)
		if key == "where" || key == "expr" {
			t = withColumnNames(text, numbers)
		} else if numbers[text] != "" && key != "op" && key != "func" {
			t = numbers[text]
		}
		key = text
		all = append(all, t)
	}
	return all
}

// withColumnNames replaces the names in an expression of a stored plan.
func withColumnNames(text string, names map[string]string) string {
	raw, _ := base64.StdEncoding.DecodeString(text)
	n, err := expr.Decode(raw)
	if err != nil {
		return text
	}
	return string(expr.Encode(expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			return expr.Column{Name: cmp.Or(names[c.Name], c.Name)}
		}
		return n
	})))
}
