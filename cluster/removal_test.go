package cluster

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// removingLog is a log in which node 2 is partly removed until the given time.
type removingLog struct {
	Log
	until time.Time
}

func (l removingLog) Members(context.Context) (log.Members, error) {
	list := []log.Member{{Replica: 1, Voter: true}}
	if time.Now().Before(l.until) {
		list = append(list, log.Member{Replica: 2, Partly: true, Leaving: true})
	}
	return log.Members{List: list}, nil
}

type noTables struct{ Tables }

func (noTables) Catalog() *catalog.Catalog { return new(catalog.Catalog) }

func TestFlushWaitsForARemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := removingLog{until: time.Now().Add(finishTimeout * 3 / 2)}
		f := newFiles(&Cluster{o: Options{Identity: log.Identity{Node: 1, Replica: 1}, Log: l, State: noTables{}, Net: new(peer.Net)}}, nil)
		files := []manifest.File{{Path: "data/a.parquet"}}
		if err := f.Spread(t.Context(), files); err == nil || !strings.Contains(err.Error(), "the removal of node 2 has not finished") {
			t.Errorf("during an interrupted removal: %v", err)
		}
		if err := f.Spread(t.Context(), files); err != nil || time.Now().Before(l.until) {
			t.Errorf("%v before the end of the removal: %v", time.Until(l.until), err)
		}
	})
}

func TestFlushReportsAnUnfinishedRemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &Cluster{o: Options{Log: removingLog{until: time.Now().Add(time.Hour)}}}
		c.members.Store(&log.Members{List: []log.Member{{Replica: 2, Leaving: true}}})
		if _, err := c.Jobs(nil).Flush(t.Context(), new(catalog.Table)); err == nil || !strings.Contains(err.Error(), "the removal of node 2 has not finished") {
			t.Errorf("got %v", err)
		}
	})
}

// Node 1 is only down, node 2 is partly removed, and node 3 is removed but still has its row.
func TestRemovedNodesAreNotBrokers(t *testing.T) {
	t.Parallel()
	l, m := openState(t)
	c := &Cluster{o: Options{Log: removingLog{LogOf(l), time.Now().Add(time.Hour)}, State: m, Writer: materializer.NewWriter(l)}}
	nodes := []Node{{ID: 1, Kafka: "a:1"}, {ID: 2, Kafka: "b:1"}, {ID: 3, Kafka: "c:1"}}
	for _, n := range nodes {
		if err := c.put(t.Context(), n, useReserve); err != nil {
			t.Fatal(err)
		}
	}
	c.answered.Store(&map[log.NodeID]State{})
	c.noteMembers(t.Context(), nodes)
	if brokers, err := c.Brokers(); err != nil || len(brokers) != 1 || brokers[0].Node != 1 {
		t.Errorf("the brokers are %+v, %v", brokers, err)
	}
}
