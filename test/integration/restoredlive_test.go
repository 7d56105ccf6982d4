package integration

import (
	"encoding/json"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestNamedQueriesAfterRestore(t *testing.T) {
	suite.Long(t)
	c := testConfig(filepath.Join(t.TempDir(), "data"))
	c.Cluster.Groups, c.Cluster.SpreadTables = 3, true
	s := start(t, c)
	s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY); CREATE TABLE s (id BIGINT) WITH (type = 'stream')`)
	table := "&sql=" + url.QueryEscape("SELECT id FROM t")
	queries := map[string]string{
		"auto": table, "client": table + "&ack=client", "late": table + "&ack=client", "changes": table + "&snapshot=false",
		"stream": "&snapshot=false&sql=" + url.QueryEscape("SELECT id FROM s"),
		"result": "&sql=" + url.QueryEscape("SELECT max(id) FROM t"),
	}
	for name, options := range queries {
		s.acknowledge(name, s.pollNamed(name+options, "(row )?ready").Position)
	}
	s.sql(`INSERT INTO t VALUES (1); INSERT INTO s VALUES (1)`)
	untagged, _, _ := strings.Cut(s.pollNamed("late", "ready insert").Position, ".")
	backup, restored := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "restored")
	run := func(args ...string) {
		if out, errs, code := command(t, "", args...); code != 0 {
			t.Fatalf("%v: exit code %d\n%s%s", args, code, out, errs)
		}
	}
	run("backup", backup, "--url", s.url)
	s.stop()
	run("restore", backup, "--data", restored)
	run("cluster", "recover", "--data", c.Server.Data, "--accept-data-loss")

	for _, c.Server.Data = range []string{restored, c.Server.Data} {
		s = start(t, c)
		s.acknowledge("late", untagged)
		resets := make(map[string]wire.PollReply)
		for name := range queries {
			resets[name] = s.pollNamed(name, "reset row ready")
		}
		for _, name := range []string{"client", "late"} {
			s.acknowledge(name, s.pollNamed(name, "reset row ready").Position)
		}
		s.stop()
		s = start(t, c)
		for name := range queries {
			s.pollNamed(name, "ready")
		}
		// The reason leads to the undelivered changes, and reading them causes no further reset.
		_, from, _ := strings.Cut(string(resets["changes"].Events[1].Data), "the stored position was ")
		from, _, _ = strings.Cut(from, `"`)
		s.pollNamed("changes&from="+from, "ready insert")
		s.pollNamed("new&ack=client&from="+from+table, "ready insert")
		s.pollNamed("new", "ready insert")
		s.acknowledge("new", untagged)
		s.pollNamed("new", "ready")
		s.stop()
	}
}

// pollNamed polls a named live query. The events after "subscribed" must match the pattern want.
func (s *served) pollNamed(nameAndOptions, want string) (reply wire.PollReply) {
	s.t.Helper()
	body := s.body(http.MethodGet, "/v1/subscribe?poll=0&name="+nameAndOptions, "")
	if err := json.Unmarshal([]byte(body), &reply); err != nil {
		s.t.Fatal(err)
	}
	events := make([]string, len(reply.Events))
	for i, e := range reply.Events {
		events[i] = e.Event
	}
	if !regexp.MustCompile("^subscribed " + want + "$").MatchString(strings.Join(events, " ")) {
		s.t.Fatalf("%s: want %s, got %s", nameAndOptions, want, body)
	}
	return reply
}

func (s *served) acknowledge(name, position string) {
	s.t.Helper()
	if body := s.body(http.MethodPost, "/v1/subscriptions/"+name+"/ack", `{"position":"`+position+`"}`); strings.Contains(body, "error") {
		s.t.Fatal(body)
	}
}
