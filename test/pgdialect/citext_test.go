package pgdialect

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestPurgeWarnsOfCaseInCitext(t *testing.T) {
	config, err := pgconn.ParseConfig(startKalam(t))
	must(t, err)
	var warnings string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { warnings += n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer c.Close(t.Context())
	expect(t, c, "CREATE EXTENSION citext; CREATE TABLE people (name text PRIMARY KEY, email citext)", "[]")
	for condition, warns := range map[string]bool{"email = 'ANN'": true, "lower(email) = 'ann'": false, "name = 'ANN'": false} {
		warnings = ""
		must(t, c.Exec(t.Context(), "PURGE FROM people WHERE "+condition).Close())
		if strings.Contains(warnings, "compare lower(email)") != warns {
			t.Errorf("%s: got the warnings %q", condition, warnings)
		}
	}
}
