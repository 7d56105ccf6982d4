// Package unsupported words the errors for PostgreSQL statements that Kalam lacks.
package unsupported

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
)

// alternatives tells what replaces the objects that users cannot define.
var alternatives = map[string]string{
	"AGGREGATE":    "call a function on the result of array_agg",
	"CAST":         "create a function, and call it by name",
	"COLLATION":    "compare or sort by an expression, such as lower(name)",
	"DATABASE":     "the only database is kalam; use schemas",
	"FOREIGN":      "load the rows with COPY or through Kafka's protocol",
	"LANGUAGE":     "write the function in SQL or PL/pgSQL",
	"OPERATOR":     "create a function, and call it by name",
	"PUBLICATION":  "read the changes of a table with SUBSCRIBE or through Kafka's protocol",
	"SEARCH":       "use a configuration from pg_ts_config, and prepare the text yourself, as in to_tsvector('french', unaccent(body))",
	"SUBSCRIPTION": "write the changes through Kafka's protocol",
}

// Statement returns the error for a statement that has no translation.
func Statement(n *pg.Node, text string) error {
	command := commandOf(text)
	p := problem.New(problem.Unsupported, "this %s statement is not supported", strings.Join(command, " "))
	switch n.Node.(type) {
	case *pg.Node_CreateEventTrigStmt, *pg.Node_RuleStmt:
		return problem.New(problem.Unsupported, "rules and event triggers are not supported").
			WithHint("use a trigger on the table, or read the changes of definitions in system.audit_log")
	case *pg.Node_CreateRangeStmt:
		return problem.New(problem.Unsupported, "user-defined range types are not supported")
	case *pg.Node_PrepareStmt, *pg.Node_ExecuteStmt, *pg.Node_DeallocateStmt, *pg.Node_CopyStmt, *pg.Node_DeclareCursorStmt, *pg.Node_FetchStmt, *pg.Node_ClosePortalStmt:
		return p.WithHint("send it by itself through PostgreSQL's protocol")
	}
	if n.GetDefineStmt().GetKind() == pg.ObjectType_OBJECT_TYPE {
		return p.WithHint("use a domain, an enum or a composite type")
	}
	for _, word := range command {
		if hint := alternatives[word]; hint != "" {
			return p.WithHint("%s", hint)
		}
	}
	return p
}

// commandOf returns the keywords that name a statement, such as CREATE TEXT SEARCH CONFIGURATION.
func commandOf(text string) (command []string) {
	continued := strings.Fields("CREATE ALTER DROP COMMENT ON OR REPLACE TEXT SEARCH FOREIGN DATA ACCESS SECURITY IMPORT MATERIALIZED EVENT")
	for t := range parse.Tokens(text) {
		word := strings.ToUpper(t.Text)
		command = append(command, word)
		if !slices.Contains(continued, word) {
			break
		}
	}
	return command
}
