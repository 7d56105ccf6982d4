package integration

import (
	"net/http"
	"net/url"
	"testing"
)

func TestLiveQueriesInPostgresDialect(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY, a INT); INSERT INTO a VALUES (7); INSERT INTO b VALUES (1, 7)`)
	poll := func(options url.Values) string {
		return s.body(http.MethodGet, "/v1/subscribe?poll=0&"+options.Encode(), "")
	}
	const nested = `SELECT id, (SELECT json_agg(json_build_array(b.id, b.a / 2)) FROM b WHERE b.a = a.id) AS "myRows" FROM a WHERE id = $1`
	for _, c := range [][2]string{
		{`SELECT id / 2 AS half, id FROM a WHERE id = $1`, `{"half":3,"id":7}`},
		{`(SELECT count(*) FROM a WHERE id = $1)`, `{"count":1}`},
		{`DELETE FROM a RETURNING id`, `only a SELECT`},
		{`BEGIN`, `only a SELECT`},
		{nested, `{"id":7,"myRows":[[1,`},
	} {
		s.want(poll(url.Values{"sql": {c[0]}, "params": {`["7"]`}, "dialect": {"postgres"}, "name": {"n"}, "replace": {"true"}}), c[1])
	}
	s.sql(`UPDATE b SET id = 2`)
	s.want(poll(url.Values{"name": {"n"}}), `"new":{"id":7,"myRows":[[2,`)
	s.want(poll(url.Values{"sql": {nested}, "dialect": {"mysql"}}), `there is no dialect`)
}
