package postgrescompat

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The files catalog/*.out are PostgreSQL's answers. TestCatalog records them with -reference -rewrite.
func TestCatalog(t *testing.T) {
	t.Parallel()
	start := startKalam
	if *reference {
		start = startPostgres
	}
	s := start(t)
	s.psql(`\i catalog/schema.sql`)
	for _, name := range []string{"describe", "relations", "browsers"} {
		s.step(name, func(s *server) {
			s.recorded(name, s.run("psql", "-XAb", "-v", "ON_ERROR_STOP=1", "-f", "catalog/"+name+".sql"))
		})
	}
	s.step("pg_dump", func(s *server) { s.recorded("dump", s.dump("--schema-only")) })
	if *all {
		s.step("JDBC", func(s *server) {
			s.recorded("metadata", s.run("java", "-cp", slowTools+"/jars/*", "catalog/Metadata.java"))
		})
	}
}

func (s *server) recorded(name, got string) {
	file := root + "/test/compat/postgrescompat/testdata/catalog/" + name + ".out"
	if *reference && *rewrite {
		must(s.t, os.WriteFile(file, []byte(got+"\n"), 0o644))
	}
	s.run("diff", "-U1", file, s.write(name+".got", got+"\n"))
}

// dump returns the output of pg_dump without its comments and random keys.
func (s *server) dump(args ...string) string {
	return regexp.MustCompile(`(?m)^(--.*|\\(un)?restrict .*|)(\n|\z)`).ReplaceAllString(s.run("pg_dump", args...), "")
}

func TestDumpRestores(t *testing.T) {
	t.Parallel()
	original, restored := startKalam(t), startKalam(t)
	original.psql("\\i catalog/schema.sql\n\\i catalog/translated.sql")
	dump := original.dump("--schema-only")
	if strings.Count(dump, "kalam_sql") != 2 || strings.Contains(dump, "clicks") {
		t.Errorf("the dump must quote only Kalam's two divisions, and omit the topic:\n%s", dump)
	}
	restored.psql("CREATE ROLE clerks; CREATE USER ann;\n" + dump)
	dump = strings.Replace(dump, "(ARRAY['a_b'::character varying, 'c'::character varying])::text[]", // PostgreSQL moves this cast too
		"ARRAY[('a_b'::character varying)::text, ('c'::character varying)::text]", 1)
	restored.run("diff", "-U1", restored.write("original", dump), restored.write("restored", restored.dump("--schema-only")))
	for _, s := range []*server{original, restored} {
		s.equal(s.psql(`INSERT INTO samples (id, a, b, price, code, mood, day) VALUES (1, 7, 2, 2.5, 'c', 'fine', '2020-03-04'), (2, 1, 1, 2, NULL, NULL, NULL);
			INSERT INTO private (n) VALUES (1) RETURNING _user;
			TABLE summary; TABLE plain; SELECT max(half) FROM halves;`), "root\n2020-03|2.5|3|*/*/ C-7\nc|1|8\n|1|3\n3.5")
	}
}

func TestDumpPutsAKeyBeforeTheViewThatNeedsIt(t *testing.T) {
	t.Parallel()
	original, restored := startKalam(t), startKalam(t)
	original.psql(`CREATE TABLE p (id int PRIMARY KEY, s text); INSERT INTO p VALUES (1, 'a');
		CREATE VIEW needs AS SELECT id, s, count(*) FROM p GROUP BY 1;
		CREATE VIEW free AS SELECT id, s FROM p GROUP BY id, s;`)
	dump := original.dump("--inserts")
	if _, after, _ := strings.Cut(dump, "PRIMARY KEY"); !strings.Contains(after, "VIEW public.needs") || strings.Contains(after, "public.free") {
		t.Error(dump)
	}
	restored.psql("SET transaction_timeout = 0;\n" + dump) // as newer versions of pg_dump begin
	restored.equal(restored.psql("TABLE needs"), "1|a|1")
}

func TestCatalogFollowsTheSession(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql(`\i catalog/schema.sql
		CREATE ROLE auditors;
		GRANT SELECT ON orders TO auditors;
		CREATE VIEW names AS SELECT relname, to_regclass('large')::text AS large FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'v', 'm');
		GRANT SELECT ON names TO ann;`)
	s.step("privileges", func(s *server) {
		s.equal(s.psql(`SELECT 'large'::regclass::oid AS hidden \gset
			\connect - ann
			SELECT * FROM names ORDER BY 1;
			SELECT :hidden::regclass::text = :'hidden', obj_description(:hidden), pg_table_is_visible(:hidden), pg_get_viewdef('names'), pg_table_size('orders');
			SELECT column_name FROM information_schema.columns WHERE table_name = 'customers';
			SELECT to_regnamespace('"BackOffice"'), to_regrole('auditors'), relacl FROM pg_class WHERE relname = 'orders';
			\set ON_ERROR_STOP off
			TABLE large;
			\echo :SQLSTATE :LAST_ERROR_MESSAGE
			TABLE missing;
			\echo :SQLSTATE :LAST_ERROR_MESSAGE`), "customers|\nnames|\norders|\nt||||\nname\n||{root=arwdDxt/root,clerks=ar/root}\n"+
			"42P01 relation \"large\" does not exist\n42P01 relation \"missing\" does not exist")
	})
	s.step("transaction", func(s *server) {
		s.equal(s.psql(`SET search_path = "BackOffice";
			SELECT '"Notes"'::regclass::oid AS notes \gset
			BEGIN;
			CREATE TABLE drafts (id int PRIMARY KEY);
			ALTER TABLE "Notes" RENAME TO memos;
			SELECT indexname, :notes::regclass, 'public.orders'::regclass FROM pg_indexes WHERE tablename = 'drafts';
			ROLLBACK;
			SELECT to_regclass('drafts'), :notes::regclass;`), "drafts_pkey|memos|public.orders\n|\"Notes\"")
	})
	s.step("every relation", func(s *server) {
		s.psql(`SELECT 'TABLE ' || oid::regclass::text FROM pg_class WHERE oid < 16384 \gexec`)
	})
	s.step("errors", func(s *server) {
		s.equal(s.psql(`\set ON_ERROR_STOP off
			`+strings.ReplaceAll(`SELECT 'x'::regclass; SELECT 'x'::regtype; SELECT 'x'::regnamespace; SELECT pg_get_serial_sequence('orders', 'x');
			DELETE FROM pg_class; CREATE TABLE t (s text CHECK (s = current_schema()));`, ";", ";\n\\echo :SQLSTATE\n")),
			"42P01\n42704\n3F000\n42703\n0A000\n0A000")
	})
	s.step("invalid kalam_sql", func(s *server) {
		for _, sql := range []string{"true) OR (true", "true; SELECT 1", "(true", "true /*", "''"} {
			s.equal(s.psql("\\set ON_ERROR_STOP off\nCREATE TABLE t (n int CHECK (kalam_sql('"+sql+"')::bool));\n\\echo :SQLSTATE"), "42601")
		}
	})
}
