package parse

import "strings"

// WholeMatches returns a condition with SIMILAR TO in place of ~ and NOT SIMILAR TO in place of !~.
// These match the whole text, as ~ and !~ did in the policies of earlier releases.
func WholeMatches(condition string) string {
	all := scan(condition)
	var out strings.Builder
	from := 0
	for i := 1; i < len(all); i++ {
		t, last := all[i], all[i-1]
		if !t.isOperator() || last.beforeOperand() {
			continue
		}
		op := all[i:].operator()
		if with := map[string]string{"~": " SIMILAR TO ", "!~": " NOT SIMILAR TO "}[op]; with != "" {
			out.WriteString(condition[from:t.Start] + with)
			from = t.Start + len(op)
		}
	}
	return out.String() + condition[from:]
}
