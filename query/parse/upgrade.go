package parse

import (
	"slices"
	"strings"
)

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

// WholeNumbers returns a stored query or condition in which PostgreSQL's (doc->>'n')::int accepts the
// number 2.0. Such definitions rely on earlier releases, which stored that number as 2.
func WholeNumbers(sql string) string {
	if !strings.Contains(sql, "pg_input(") {
		return sql
	}
	for rest := scan(sql); len(rest) > 0; {
		if !rest.next().Is("pg_input") || !rest.next().IsSymbol("(") {
			continue
		}
		call := rest
		args := call.until().list()
		if len(args) == 2 && slices.Contains(integerOIDs, args[1].peek().Text) && strings.Contains(args[0].peek().Text, "json") {
			text := args[0].part()
			return sql[:text.Start] + "regexp_replace(" + sql[text.Start:text.End] + ", '[.]0+$', '')" + WholeNumbers(sql[text.End:])
		}
	}
	return sql
}

// integerOIDs identify bigint, smallint and integer in PostgreSQL.
var integerOIDs = []string{"20", "21", "23"}
