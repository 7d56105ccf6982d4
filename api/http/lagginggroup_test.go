package http

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The catalog lists an index as ready before the table's Raft group has applied the backfill, as on
// a follower that lags in that group.
func TestIndexIsUnusedWhileItsGroupLags(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 3)
	s.sql("CREATE SCHEMA app; CREATE TABLE app.t (id INT PRIMARY KEY, n INT); INSERT INTO app.t VALUES (1, 7), (2, 8)")
	c := s.options.Materializer.Catalog()
	table, err := c.Table("app", "t")
	must(t, err)
	next := *table
	next.LastIndex = 1
	next.Indexes = []*catalog.Index{{ID: 1, Name: "by_n", Columns: []uint32{table.Schema().Columns[1].ID}, Ready: true}}
	ms, err := ddl.Edit(c).ReplaceTable(&next, 1).Result()
	must(t, err)
	_, err = materializer.NewWriter(s.options.Log).Write(t.Context(), &mutation.Batch{Mutations: ms}) // writes no copy
	must(t, err)
	if got := fmt.Sprintf("%s", s.sql("SELECT id FROM app.t WHERE n = 7").Results[0].Rows); got != "[[1]]" {
		t.Errorf("got %s, want row 1", got)
	}
}

func TestFilledTableWaitsForItsGroup(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 3)
	s.sql("CREATE SCHEMA app; CREATE TABLE app.t (PRIMARY KEY (id)) AS SELECT 1 AS id")
	c := s.options.Materializer.Catalog()
	table, err := c.Table("app", "t")
	must(t, err)
	lagging := c.Join(catalog.Others{Copies: []*catalog.Catalog{catalog.NewCopies(3, 2), catalog.NewCopies(3, 3)}}, nil, []log.TableID{table.ID})
	if _, err := lagging.Table("app", "t"); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("got %v, want the error that makes a reader catch up", err)
	}
}

// The table's group has a fence and a later row, and the revocation arrives afterwards, as on a
// follower that lags in the first group.
func TestRowsBehindAFenceAreWithheld(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	root := newStackOfGroups(t, RequestLimits{}, 3)
	root.sql(`CREATE USER ann; CREATE TABLE docs (id INT PRIMARY KEY, body TEXT); GRANT SELECT, SUBSCRIBE ON docs TO ann;
		INSERT INTO docs VALUES (1, 'public')`)
	ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Subscribe | identity.Select})
	var open []liveConnection
	for _, sql := range []string{"SELECT * FROM docs", "SELECT max(body) AS m FROM docs"} {
		q := wire.SubscribeRequest{SQL: sql}
		for _, c := range []liveConnection{overEvents(t, ann, q), overSocket(t, ann, q)} {
			t.Cleanup(c.close)
			readPublic(t, c, "public")
			open = append(open, c)
		}
	}
	m, l := root.options.Materializer, root.options.Log
	needs := log.Part{Group: 1, Index: l.Position().Part(1).Index + 50} // beyond the writes of the live queries
	fence, err := m.Catalog().FenceMutation(catalog.Fence{Kind: catalog.AccessFence, Group: 2, Needs: needs})
	must(t, err)
	_, err = m.Writer(l).Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{fence}})
	must(t, err)
	root.sql("UPDATE docs SET body = 'secret'")
	for _, admin := range []identity.Caller{{Name: "dba", Admin: true}, {Name: "root", Admin: true, Login: identity.Login{Token: "t"}}} {
		if _, waits := m.AccessFence(&admin); !waits {
			t.Errorf("%+v may have been revoked, but does not wait", admin)
		}
	}
	for _, a := range []answer{ann.try("SELECT * FROM docs"), ann.do("GET", "/v1/tables/default/docs/rows/1", nil)} {
		if !strings.Contains(string(a.body), "Raft groups is behind") {
			t.Errorf("got %s", a.body)
		}
	}
	root.sql("REVOKE SUBSCRIBE ON docs FROM ann")
	for i := 0; !l.Covers(log.PositionOf(needs)); i++ {
		root.sql(fmt.Sprint("CREATE SCHEMA s", i))
	}
	if got := first(ann.sql("SELECT body FROM docs")); !strings.Contains(got, "secret") {
		t.Errorf("after the fence, SELECT returns %s", got)
	}
	for _, c := range open {
		for e := c.next(); e.Event != "error"; e = c.next() {
			if strings.Contains(string(e.Data), "secret") {
				t.Fatalf("got %s", e.Data)
			}
		}
	}
}

// The first attempt may have ended between its write and its fences.
func TestRepeatedRevocationWritesFences(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 3)
	s.sql(`CREATE USER ann; CREATE TABLE docs (id INT PRIMARY KEY); CREATE TABLE members (id INT PRIMARY KEY, name TEXT);
		CREATE POLICY p ON docs USING (id IN (SELECT id FROM members WHERE name = current_user))`)
	l := s.options.Log
	for sql, want := range map[string]bool{
		"REVOKE SELECT ON docs FROM ann":                        true,
		"DROP POLICY IF EXISTS other ON docs":                   true,
		"DELETE FROM members WHERE name = 'ann'":                true,
		"BEGIN; DELETE FROM members WHERE name = 'ann'; COMMIT": true,
		"DELETE FROM docs WHERE id > 0":                         false,
	} {
		before := l.Position().Part(2)
		s.sql(sql)
		if got := l.Position().Part(2) != before; got != want {
			t.Errorf("%s: wrote to the group of docs: %t, want %t", sql, got, want)
		}
	}
}
