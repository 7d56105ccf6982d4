package http

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

func TestOnlyLineOfACSVIsNotLost(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE readings (id BIGINT, v TEXT) WITH (type = 'stream');
		CREATE TABLE bad (source TEXT, row BIGINT, reason TEXT, text TEXT) WITH (type = 'stream')`)
	const path = "/v1/tables/default/readings/rows"
	for _, c := range [][2]string{{"", "3,a\n"}, {"", "3,v"}, {"?rejects=bad", "3,a\n\n"}, {"?path.id=n", "3,a"}, {"?format=tsv", "3\ta"}} {
		if reply := s.refused(problem.UnknownColumn, path+c[0], c[1], "Content-Type", "text/csv"); !strings.Contains(reply.Error.Hint, "header=false") {
			t.Errorf("%q: %+v", c, reply.Error)
		}
	}
	for _, c := range [][2]string{{"", ""}, {"", "ID,v,_version\n"}, {"?ignore_unknown=true", "id,w"}, {"?path.id=n", "n,w"}, {"?header=false", ""}} {
		if reply := s.write(path+c[0], c[1], "Content-Type", "text/csv"); reply.RowCount != 0 {
			t.Errorf("%q: %+v", c, reply)
		}
	}
	s.write(path, "3,a\n", "Content-Type", "text/csv; header=absent")
	s.write(path+"?header=true", "id,v\n4,b\n", "Content-Type", "text/csv; header=absent")
	if got := first(s.sql(`SELECT * FROM readings ORDER BY id`)); got != "3|\"a\"\n4|\"b\"" {
		t.Errorf("rows are\n%s", got)
	}
}
