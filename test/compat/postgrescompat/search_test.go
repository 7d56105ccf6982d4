package postgrescompat

import "testing"

// A dump with text search and extensions passes from Kalam to PostgreSQL and back.
func TestSearchDumpRestores(t *testing.T) {
	t.Parallel()
	original, postgres, restored := startKalam(t), startPostgres(t), startKalam(t)
	original.psql("CREATE EXTENSION IF NOT EXISTS kalam;\n\\i catalog/search.sql")
	postgres.psql(original.dump("-O"))
	restored.psql(postgres.dump("-O"))
	for _, s := range []*server{original, postgres, restored} {
		s.equal(s.psql("SELECT words FROM found"), "'cat':1A 'katz':3")
	}
	restored.equal(restored.psql("SELECT count(*) FROM system.indexes WHERE state = 'unused'"), "2")
}
