package integration

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"kalamlog.dev/kalam/test/fixture"
)

func TestSchemasInAddedGroups(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Server.Postgres = fixture.FreeAddress(t)
	s := start(t, c)
	s.exits(0, "cluster", "add-group", "4", "--url", s.url)
	for i := range 4 { // the tables between them do not disturb the turns
		s.sql(fmt.Sprintf(`CREATE SCHEMA s%[1]d; CREATE TABLE s%[1]d.t (id INT PRIMARY KEY); CREATE TABLE other%[1]d (id INT PRIMARY KEY)`, i))
	}
	s.wantAnswer(`SELECT count(DISTINCT group_id)::INT FROM system.table_groups WHERE "table" = 't'`, `[[4]]`)

	pg, err := pgx.Connect(t.Context(), "postgres://root@"+c.Server.Postgres+"/kalam?sslmode=disable")
	must(t, err)
	defer pg.Close(t.Context())
	for _, sql := range []string{
		`CREATE SCHEMA shop WITH (group = 3)`,
		`CREATE TABLE shop.parents (id INT PRIMARY KEY); CREATE TABLE shop.children (id INT PRIMARY KEY, parent INT);
			ALTER TABLE shop.children ADD FOREIGN KEY (parent) REFERENCES shop.parents; CREATE UNIQUE INDEX ON shop.children (parent)`,
		`INSERT INTO shop.parents VALUES (1); INSERT INTO shop.children VALUES (1, 1)`,
	} {
		_, err := pg.Exec(t.Context(), sql)
		must(t, err)
	}
	s.want(s.statement(`INSERT INTO shop.children VALUES (2, 2)`), "foreign key")
	s.wantAnswer(`INSERT INTO shop.children VALUES (2, 1)`, "duplicate_key")
	s.want(s.statement(`SELECT * FROM shop.parents AS OF POSITION '1:5'`), "no part for Raft group 3")
	_, err = pg.Exec(t.Context(), `INSERT INTO other0 VALUES (1)`)
	must(t, err)
	_, err = pg.Exec(t.Context(), `SELECT * FROM other0 FOR SHARE; INSERT INTO shop.parents VALUES (2)`)
	s.want(fmt.Sprint(err), "shop.parents")

	s.sql(`DROP SCHEMA shop CASCADE; UNDROP SCHEMA shop; DROP TABLE shop.children, shop.parents; CREATE TABLE shop.later (id INT PRIMARY KEY)`)
	s.wantAnswer(`SELECT group_id FROM system.table_groups WHERE namespace = 'shop'`, `[[3]]`)
}
