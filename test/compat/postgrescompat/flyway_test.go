package postgrescompat

func (s *server) flyway() {
	flyway := func(s *server, command string) string {
		return s.run("java", "-cp", applications+"/jars/*:"+slowTools+"/jars/*", "flyway/Migrate.java", command)
	}
	s.step("`migrate` with a domain, a trigger and a procedure", func(s *server) {
		s.equal(flyway(s, "migrate"), "3")
		s.equal(s.psql("TABLE sent"), "250|1")
	})
	s.step("a changed repeatable migration", func(s *server) {
		s.write("flyway/migrations/R__views.sql", "CREATE OR REPLACE VIEW sent AS SELECT amount, edits FROM invoices")
		s.equal(flyway(s, "migrate"), "1")
		s.equal(s.psql("SELECT count(*) FROM sent"), "2")
	})
	s.step("`clean`", func(s *server) {
		flyway(s, "clean")
		s.equal(flyway(s, "migrate"), "3")
	})
}
