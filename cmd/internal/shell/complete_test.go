package shell

import (
	"strings"
	"testing"
)

func TestCandidates(t *testing.T) {
	t.Parallel()
	c := &catalog{columns: map[relation][]string{
		{"default", "messages"}: {"id", "body", "room"},
		{"default", "Members"}:  {"member"},
		{"app", "orders"}:       {"id", "total"},
	}}
	for at, want := range map[string]string{ // | is the cursor
		"SEL|":                                "SELECT",
		"CREATE MATER|":                       "MATERIALIZED",
		"REFRESH MATERIALIZED VIEW app.|":     "orders",
		"DROP QUEUE a|":                       "app",
		"sel|":                                "select",
		"SELECT * FROM m|":                    `"Members" messages`,
		`SELECT * FROM "m|`:                   `"Members" "messages"`,
		`SELECT "me| FROM "Members"`:          `"Members" "member" "messages"`,
		"SELECT * FROM app.|":                 "orders",
		"SELECT m.| FROM messages m":          "body id room",
		"SELECT messages.b|":                  "body",
		"SELECT o.t| FROM app.orders AS o":    "total",
		"SELECT bod| FROM messages":           "body",
		"SELECT | FROM app.orders":            "id total",
		"SELECT date_tr|":                     "date_trunc",
		"SELECT 'm|":                          "",
		`\d m|`:                               `"Members" messages`,
		`\d app.|`:                            "orders",
		`\format n|`:                          "ndjson",
		`\ti|`:                                `\timing`,
		`\h create t|`:                        "create table",
		"UPDATE app.orders SET tot|":          "total",
		"INSERT INTO messages (id, bo|":       "body bool_and bool_or boolean",
		"SELECT * FROM messages WHERE body |": "body id room",
	} {
		before, after, _ := strings.Cut(at, "|")
		_, got := c.candidates(before, after, "default")
		if joined := strings.Join(got, " "); !strings.HasPrefix(joined+" ", want+" ") {
			t.Errorf("%s: %s, want %s", at, joined, want)
		}
	}
}
