package parse

import (
	"slices"
	"strings"
)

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
