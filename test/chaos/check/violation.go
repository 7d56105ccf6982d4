package check

import (
	"fmt"

	"kalamlog.dev/kalam/test/chaos/history"
)

// Violation describes a guarantee that was not met.
type Violation struct {
	Check string `json:"check"` // name of the rule
	What  string `json:"what"`
}

func (v Violation) String() string { return v.Check + ": " + v.What }

// maxPerRule is the maximum number of violations listed per rule, because one server bug may
// violate a rule many times.
const maxPerRule = 10

// findings collects violations.
type findings struct {
	list  []Violation
	count map[string]int
}

func (f *findings) add(rule, format string, args ...any) {
	if f.count == nil {
		f.count = map[string]int{}
	}
	if f.count[rule]++; f.count[rule] <= maxPerRule {
		f.list = append(f.list, Violation{rule, fmt.Sprintf(format, args...)})
	}
}

// done returns the violations, plus a summary for each rule that has unlisted violations.
func (f *findings) done() []Violation {
	for rule, n := range f.count {
		if n > maxPerRule {
			f.list = append(f.list, Violation{rule, fmt.Sprintf("%d violations in all", n)})
		}
	}
	return f.list
}

// name identifies an operation in the text of a violation.
func name(op *history.Op) string {
	return fmt.Sprintf("%s %d of %s by node %d (%s key %s value %s, %s after %d attempts%s)",
		op.Kind, op.ID, op.Client, op.Node, op.Table, op.Key, op.Value, op.Outcome, op.Attempts, codeOf(op))
}

func codeOf(op *history.Op) string {
	if op.Code == "" {
		return ""
	}
	return ", " + op.Code
}
