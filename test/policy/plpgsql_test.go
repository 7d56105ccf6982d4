package policy

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

const bodySchema = `CREATE TABLE notes (id int PRIMARY KEY, who text, body text);
	CREATE POLICY own ON notes USING (who = current_user); GRANT ALL ON notes TO ann; INSERT INTO notes VALUES (1, 'ann', '10');
	CREATE FUNCTION observe(statement text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE r record; seen text := ''; n int;
	BEGIN
		FOR r IN EXECUTE statement LOOP seen := seen || r::text; END LOOP;
		PERFORM 1 FROM notes; GET DIAGNOSTICS n = ROW_COUNT;
		RAISE '% %', seen, n;
	EXCEPTION WHEN OTHERS THEN
		GET STACKED DIAGNOSTICS seen = PG_EXCEPTION_DETAIL;
		RETURN SQLSTATE || SQLERRM || seen;
	END $$`

// TestBodiesDoNotInterfere compares two servers that differ only in a hidden row. An administrator runs
// each statement first, so that it is in the shared cache.
func TestBodiesDoNotInterfere(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		alone, shared := start(), start()
		for _, n := range []*node{alone, shared} {
			n.admin("CREATE USER ann PASSWORD '" + rootPassword + "'; " + bodySchema)
		}
		shared.admin("INSERT INTO notes VALUES (2, 'bob', 'secret')")
		a, b, root := alone.login("ann", rootPassword), shared.login("ann", rootPassword), shared.login("root", rootPassword)
		for _, statement := range []string{"TABLE notes", "SELECT id FROM notes WHERE body::int > 0", "DELETE FROM notes WHERE id = 2 RETURNING body"} {
			sql := "SELECT observe('" + statement + "')"
			if got := answerOf(t, root, sql); !strings.Contains(got, "secret") {
				t.Errorf("%s: the administrator gets %s", sql, got)
			}
			if want, got := answerOf(t, a, sql), answerOf(t, b, sql); got != want || !strings.Contains(want, "P0001") {
				t.Errorf("%s: got %s, want %s", sql, got, want)
			}
		}
	})
}

// A statement that follows a lock sees the commits of its former holders, also on other nodes.
func TestBodiesSeeCommitsOfOtherNodes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := startCluster(t)
	c.nodes[0].admin(`CREATE SCHEMA far; CREATE TABLE far.t (n INT PRIMARY KEY);
		CREATE PROCEDURE extend(times int) LANGUAGE plpgsql AS $$ DECLARE known int; BEGIN FOR i IN 1..times LOOP
			PERFORM pg_advisory_xact_lock(1); SELECT count(*) INTO known FROM far.t; INSERT INTO far.t VALUES (known); COMMIT;
		END LOOP; END $$`)
	const each = 10
	var g errgroup.Group
	for _, s := range c.servers {
		conn := login(t, s.Postgres, "root", rootPassword)
		g.Go(func() error {
			_, err := conn.Exec(t.Context(), "CALL extend($1)", each)
			return err
		})
	}
	must(t, g.Wait())
	c.nodes[0].admin(fmt.Sprintf("DO $$ BEGIN ASSERT count(*) = %d FROM far.t; END $$", each*len(c.servers)))
}
