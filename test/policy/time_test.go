package policy

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
)

func TestRowAPIUnderPolicyOnTheTime(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin(`CREATE TABLE own.posts (id INT PRIMARY KEY, published TIMESTAMPTZ DEFAULT now()); GRANT ALL ON own.posts TO editor;
		INSERT INTO own.posts VALUES (1, '2000-01-01'), (2, '2999-01-01'); CREATE POLICY p ON own.posts USING (published <= now())`)
	var dumped string
	for _, row := range n.admin("SHOW CREATE ALL").Rows {
		var sql string
		if must(t, json.Unmarshal(row[0], &sql)); strings.HasPrefix(sql, "CREATE POLICY") {
			dumped = sql
		}
	}
	for _, restored := range []bool{false, true} {
		for _, c := range []struct {
			method, rest, body string
			want               int
		}{
			{http.MethodGet, "/1", "", http.StatusOK},
			{http.MethodGet, "/2", "", http.StatusNotFound},
			{http.MethodPost, "", `{"id": 3, "published": "2999-01-01"}`, http.StatusForbidden},
			{http.MethodPost, "", `{"id": 3}`, http.StatusOK},
			{http.MethodGet, "/3", "", http.StatusOK},
		} {
			if status, reply := n.request(token(""), c.method, "/v1/tables/own/posts/rows"+c.rest, c.body); status != c.want {
				t.Errorf("%s %s %s (restored: %v): %d %s", c.method, c.rest, c.body, restored, status, reply)
			}
		}
		n.admin("DELETE FROM own.posts WHERE id = 3; DROP POLICY p ON own.posts; " + dumped)
	}
}
