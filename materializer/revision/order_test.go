package revision

import (
	"slices"
	"testing"
	"testing/synctest"
)

func TestRetriesPrecedeLaterWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o Order
		g := NewGate(2)
		g.SetApplied(1)
		first, _ := o.Join(g)
		g.SetApplied(2)
		second, r := o.Join(g)
		if r != 1 {
			t.Fatalf("revision %d can pass a fence that rejects the write before it", r)
		}
		g.SetRequired(2, 2)
		var applied []Ticket
		finish := func(ticket Ticket) {
			applied = append(applied, ticket)
			o.Leave(ticket)
		}
		go func() {
			third, r := o.Join(g)
			if r != 2 {
				t.Errorf("a new write has revision %d", r)
			}
			finish(third)
		}()
		for _, ticket := range []Ticket{second, first} {
			synctest.Wait()
			go func() {
				o.AwaitEarlier(ticket)
				finish(ticket)
			}()
		}
		synctest.Wait()
		if !slices.Equal(applied, []Ticket{1, 2, 3}) {
			t.Errorf("order %v", applied)
		}
	})
}
