package postgrescompat

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/manual/page"
)

var (
	all       = flag.Bool("all", false, "also run the slow clients")
	reference = flag.Bool("reference", false, "run the clients on PostgreSQL instead of Kalam")
	rewrite   = flag.Bool("rewrite", false, "update the matrix in the manual")
)

const manual = "docs/reference/drivers.md"

// clients are the rows of the matrix. The name is also the heading of the example in the manual, if any.
var clients = []struct {
	name, version string
	slow          bool
	test          func(*server)
}{
	{name: "psycopg", version: "3.3", test: script(python, "app_psycopg.py")},
	{name: "asyncpg", version: "0.32", test: script(python, "app_asyncpg.py")},
	{name: "pgx", version: "5.13", test: (*server).pgx},
	{name: "node-postgres", version: "8.23", test: script("node", "app_pg.js")},
	{name: "JDBC", version: "42.7", slow: true, test: (*server).jdbc},
	{name: "Django", version: "5.2", test: (*server).django},
	{name: "SQLAlchemy", version: "2.1", test: script(python, "app_sqlalchemy.py")},
	{name: "Drizzle", version: "0.45", test: script("node", "app_drizzle.js")},
	{name: "Knex", version: "3.3", test: script("node", "app_knex.js")},
	{name: "psql", version: "15", test: (*server).psqlCopy},
	{name: "pgbench", version: "15", test: (*server).pgbench},
	{name: "dbt", version: "1.10", slow: true, test: (*server).dbt},
	{name: "Flyway", version: "11.14", slow: true, test: (*server).flyway},
	{name: "Kysely", version: "0.28", test: application("node", "app_kysely.js")},
	{name: "TypeORM", version: "1.1", test: application("node", "app_typeorm.js")},
	{name: "GORM", version: "1.31", slow: true, test: application(applications + "/bin/gorm")},
	{name: "ActiveRecord", version: "6.1", slow: true, test: application("ruby", "app_activerecord.rb")},
	{name: "Wagtail", version: "8.1", slow: true, test: application(applications+"/bin/python", "app_wagtail.py")},
	{name: "Dagster", version: "1.13", slow: true, test: application(applications+"/bin/python", "app_dagster.py")},
	{name: "Procrastinate", version: "3.10", test: application(python, "app_procrastinate.py")},
	{name: "eventsourcing", version: "9.5", test: application(python, "app_eventsourcing.py")},
	{name: "Synapse", version: "1.163", slow: true, test: application(applications+"/bin/python", "app_synapse.py")},
}

func TestPostgresClients(t *testing.T) {
	examples := map[string]string{}
	for _, b := range page.RunBy(t, root, "docs/reference/drivers.md") {
		examples[b.Heading] = b.Text
	}
	start := startKalam
	if *reference {
		start = startPostgres
	}
	outcomes := make([]*outcome, len(clients))
	t.Cleanup(func() { checkMatrix(t, outcomes) })
	for i, c := range clients {
		if c.slow && !*all {
			t.Logf("%s runs only in make postgres-compat", c.name)
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			s.example, outcomes[i] = strings.ReplaceAll(examples[c.name], "5432", s.port), s.outcome
			defer func() {
				if t.Failed() && len(s.outcome.failed) == 0 {
					s.outcome.failed = []string{"the application"}
				}
			}()
			c.test(s)
		})
	}
}

// TestORMGuide runs the program of the guide twice, as the guide does.
func TestORMGuide(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	program := page.RunBy(t, root, "docs/guides/connect-an-orm.md")[0].Text
	file := s.write("app.py", strings.ReplaceAll(program, "5432", s.port))
	for _, want := range []string{"2 Dracula", "2 Dracula\n4 Dracula"} {
		if got := s.run(python, file); got != want {
			t.Errorf("it prints %q, want %q", got, want)
		}
	}
}

// checkMatrix prints the rows of the clients that ran, and compares them with the manual.
func checkMatrix(t *testing.T, outcomes []*outcome) {
	text, err := os.ReadFile(root + "/" + manual)
	must(t, err)
	const header = "| Client | Version | Passed | Failed |\n|---|---|---|---|\n"
	var matrix string
	for i, o := range outcomes {
		current := string(regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(clients[i].name) + ` \|.*\n`).Find(text))
		if o == nil {
			if *rewrite {
				matrix += current
			}
			continue
		}
		row := fmt.Sprintf("| %s | %s | %s | %s |\n", clients[i].name, clients[i].version,
			strings.Join(o.passed, ", "), cmp.Or(strings.Join(o.failed, ", "), "none"))
		if row != current && !*rewrite && !*reference && !t.Failed() {
			t.Errorf("%s lacks this row; run with -rewrite:\n%s", manual, row)
		}
		matrix += row
	}
	fmt.Print(header + matrix)
	if *rewrite && !*reference {
		table := regexp.MustCompile(regexp.QuoteMeta(header) + `(\|.*\n)*`)
		must(t, os.WriteFile(root+"/"+manual, table.ReplaceAllLiteral(text, []byte(header+matrix)), 0o644))
	}
}

// connects runs the manual's example, which prints the name of the database.
func (s *server) connects(program string, args ...string) {
	s.step("connection", func(s *server) { s.equal(s.run(program, args...), "kalam") })
}

func script(interpreter, file string) func(*server) {
	return func(s *server) {
		s.connects(interpreter, s.write("example_"+file, s.example))
		s.application(interpreter, file)
	}
}

func application(program string, args ...string) func(*server) {
	return func(s *server) { s.application(program, args...) }
}

func (s *server) django() {
	s.write("database.py", s.example)
	s.application(python, "app_django.py")
}

func (s *server) jdbc() {
	source := "import java.sql.*; class Example { public static void main(String[] args) throws Exception {\n" + s.example + "}}"
	s.connects("java", "-cp", slowTools+"/jars/*", s.write("Example.java", source))
	s.application("java", "-cp", slowTools+"/jars/*", "App.java")
}

func TestPythonStyle(t *testing.T) {
	for _, command := range []string{
		"ruff check --no-cache", "ruff format --no-cache --diff",
		"mypy --strict --no-site-packages --ignore-missing-imports --allow-subclassing-any --cache-dir " + os.DevNull,
	} {
		words := strings.Fields(command + " testdata")
		if out, err := exec.Command(root+"/.tools/python/bin/"+words[0], words[1:]...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
