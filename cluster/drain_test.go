package cluster

import (
	"context"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// listedLog is a log of node 1 that lists a second voter and a read replica.
type listedLog struct{ Log }

func (listedLog) Members(context.Context) (log.Members, error) {
	return log.Members{List: []log.Member{{Replica: 1, Voter: true}, {Replica: 2, Voter: true}, {Replica: 3}}}, nil
}

func TestDrainIsRecordedForOneClusterAndMember(t *testing.T) {
	t.Parallel()
	l, m := openState(t)
	features := feature.NewState(feature.Options{})
	c := &Cluster{o: Options{Identity: log.Identity{Node: 1}, Log: listedLog{LogOf(l)}, State: m, Writer: materializer.NewWriter(l), Features: features}}
	c.id.Store(new("original"))
	refused := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
	drained := func(err error, want bool) {
		t.Helper()
		if err != nil || c.isDrained(2) != want || c.prefers(2) == want {
			t.Fatalf("node 2 is drained: %t, want %t: %v", c.isDrained(2), want, err)
		}
	}
	ctx := t.Context()
	refused(c.Drain(ctx, 2), "feature version")
	if err := features.Activate(feature.Latest); err != nil {
		t.Fatal(err)
	}
	refused(c.Drain(ctx, 4), "there is no node 4")
	refused(c.Undrain(ctx, 4), "there is no node 4")
	drained(c.Undrain(ctx, 2), false)
	drained(c.Drain(ctx, 2), true)
	drained(c.Drain(ctx, 2), true)
	refused(c.Drain(ctx, 1), "no other node could lead")
	drained(c.Undrain(ctx, 2), false)
	drained(c.Drain(ctx, 2), true)
	drained(c.drop(ctx, 2), false)
	drained(c.Drain(ctx, 2), true)
	c.id.Store(new("restored"))
	drained(nil, false)
}
