package postgrescompat

import "strings"

func (s *server) psqlCopy() {
	s.connects("sh", "-c", s.example)
	const csv = "id,body,price,tags\n1,\"a,\"\"b\"\"\nc\\\tä\",1.50,\"{x,y}\"\n2,\"\",,{}\n3,,-0.01,"
	const export = `\copy (SELECT * FROM notes ORDER BY id) TO pstdout CSV HEADER`
	s.psql("CREATE TABLE notes (id int PRIMARY KEY, body text, price numeric(8,2), tags text[])")
	s.step("`\\copy` in CSV", func(s *server) {
		s.psql(`\copy notes FROM ` + s.write("notes.csv", csv) + " CSV HEADER")
		s.equal(s.psql(export), csv)
	})
	for _, format := range []string{"text", "binary"} {
		s.step("in "+format, func(s *server) {
			file := " notes.out (FORMAT " + format + ")\n"
			s.equal(s.psql(`\copy notes TO`+file+"TRUNCATE notes;\n"+`\copy notes FROM`+file+export), csv)
		})
	}
	s.step("rollback of a failed copy", func(s *server) {
		s.write("bad.csv", "4\nfive\n")
		s.equal(s.psql("\\unset ON_ERROR_STOP\n\\copy notes (id) FROM bad.csv\nSELECT count(*) FROM notes"), "3")
	})
}

func (s *server) pgbench() {
	s.step("`-i`", func(s *server) {
		s.run("sh", "-c", s.example)
		s.equal(s.psql("SELECT count(*), sum(aid) FROM pgbench_accounts"), "100000|5000050000")
	})
	for _, mode := range []string{"simple", "extended", "prepared"} {
		s.step("`-M "+mode+"`", func(s *server) {
			before := s.psql("SELECT sum(bbalance) FROM pgbench_branches")
			s.run("pgbench", "-c", "4", "-t", "20", "-M", mode) // it empties the history first
			count, sum, _ := strings.Cut(s.psql("SELECT count(*), sum(delta) + "+before+" FROM pgbench_history"), "|")
			s.equal(count, "80")
			for _, table := range []string{"accounts", "tellers", "branches"} {
				s.equal(s.psql("SELECT sum("+table[:1]+"balance) FROM pgbench_"+table), sum)
			}
		})
	}
}

func (s *server) dbt() {
	s.dir += "/dbt"
	s.write("profiles.yml", s.example)
	dbt := func(s *server, args ...string) {
		s.run(slowTools+"/bin/dbt", append(args, "--no-send-anonymous-usage-stats", "--no-use-colors")...)
	}
	// The sum is stored as a numeric without a scale, which Kalam shows without trailing zeros.
	const results = "SELECT name, trim_scale(total) FROM analytics.revenue r(name, total) ORDER BY 1; " +
		"SELECT count(*) FROM analytics.ledger; SELECT count(*), count(dbt_valid_to) FROM analytics.history"
	s.step("`build` with a seed, view, table, incremental model, snapshot and tests", func(s *server) {
		dbt(s, "build")
		s.equal(s.psql(results), "ann|15.5\n2\n3|0")
	})
	s.step("a second `build` with changed rows", func(s *server) {
		s.write("seeds/orders.csv", "id,customer,total,state\n1,ann,10.25,paid\n2,ann,5.25,paid\n3,bob,7.00,paid\n")
		dbt(s, "build")
		s.equal(s.psql(results), "ann|15.5\nbob|7\n3\n4|1")
	})
	s.step("`docs generate`", func(s *server) {
		dbt(s, "docs", "generate")
		s.equal(s.run("node", "-p", `require('./target/catalog.json').nodes['seed.shop.orders'].columns.total.type`), "numeric(8,2)")
	})
}
