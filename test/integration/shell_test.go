package integration

import (
	"os/exec"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/typist"
	"kalamlog.dev/kalam/test/fixture"
)

// TestShell sits down at a terminal.
func TestShell(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	cmd := exec.CommandContext(t.Context(), fixture.Binary(t), "sql", "--url", s.url)
	term := typist.Start(t, cmd, t.TempDir())
	term.Sees("as root", "kalam=> ")
	term.Types("CREATE TABLE messages (id BIGINT PRIMARY KEY,\rbody TEXT);\r")
	term.Sees("CREATE TABLE (", "kalam=> ")
	term.Types("INSERT INTO mess\t VALUES (1, 'hel' || 'lo');\r")
	term.Sees("INSERT (1 row, ", "kalam=> ")
	term.Types("SELECT m.body AS b FROM messages m;\r")
	term.Sees("│ hello │", "(1 row, ", "kalam=> ")
	term.Types("\\d mess\t\r")
	term.Sees("default.messages (shared)", "│ body", "TEXT", "kalam=> ")
	term.Types("SELECT oops;\r")
	term.Sees("line 1: SELECT oops;", "^", "kalam=> ")

	term.Types("SELECT count(*) FROM range(1000000000000) AS r(i) WHERE i % 7 = 3;\r")
	s.awaitMetric("kalam_http_requests_in_flight 2") // this one, and that for the metrics
	term.Types("\x03")
	term.Sees("cancelled", "kalam=> ")
	s.awaitMetric(`kalam_http_requests_total{method="POST",route="/v1/sql",status="499"} 1`)

	term.Types("SUBSCRIBE TO SELECT * FROM messages;\r")
	term.Sees("hello")
	s.sql(`INSERT INTO messages VALUES (2, 'later')`)
	term.Sees("later")
	term.Types("\x03")
	term.Sees("kalam=> ")
	term.Types("\x04")
	term.Leaves()
}

// TestLists asks a server for everything that the backslash commands list.
func TestLists(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE SCHEMA shop; CREATE TABLE shop.orders (id BIGINT PRIMARY KEY, "Item" TEXT); CREATE INDEX by_item ON shop.orders ("Item");
		CREATE VIEW shop.items AS SELECT "Item" FROM shop.orders; CREATE ROLE clerk; GRANT SELECT ON shop.orders TO clerk`)
	for list, want := range map[string]string{
		`\d`:             "schema,name,type\nshop,items,view\nshop,orders,shared\n",
		`\dt`:            "schema,name,type\nshop,orders,shared\n",
		`\dt shop.o*`:    "schema,name,type\nshop,orders,shared\n",
		`\dt o?`:         "schema,name,type\n",
		`\dv`:            "schema,name,owner,query\nshop,items,root,\"SELECT \"\"Item\"\" FROM shop.orders\"\n",
		`\di orders`:     "schema,name,table,columns,state\nshop,by_item,orders,Item,ready\n",
		`\dn sh*`:        "schema,tables\nshop,2\n",
		`\du`:            "name,attributes,member_of\nclerk,NOLOGIN,\"\"\nroot,SUPERUSER,\"\"\n",
		`\dp shop.*`:     "role,schema,name,privileges,granted_by\nclerk,shop,orders,SELECT,root\n",
		`\d system.jobs`: "system.jobs (system)",
		`\d shop.orders`: "by_item",
		`\d shop.items`:  `SELECT "Item" FROM shop.orders`,
		`\df lower`:      "lower('Ab')",
	} {
		if got := s.sql(list, "--format", "csv"); got != want && (strings.HasSuffix(want, "\n") || !strings.Contains(got, want)) {
			t.Errorf("%s lists\n%swant\n%s", list, got, want)
		}
	}
}
