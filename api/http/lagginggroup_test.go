package http

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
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
	ms, err := c.ReplaceTable(&next, 1)
	must(t, err)
	_, err = materializer.NewWriter(s.options.Log).Write(t.Context(), &catalog.Batch{Mutations: ms}) // writes no copy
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
	lagging := c.Join([]*catalog.Catalog{catalog.NewCopies(3), catalog.NewCopies(3)}, nil, []log.TableID{table.ID})
	if _, err := lagging.Table("app", "t"); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("got %v, want the error that makes a reader catch up", err)
	}
}
