package share

import (
	"context"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
)

func TestGate(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	g := NewGate(2)
	var held []Pass
	visitor := func(address string) identity.Caller {
		return identity.Caller{Name: anonymous, Login: identity.Login{Address: address}}
	}
	for i, c := range []struct {
		caller identity.Caller
		units  int
		enters bool
	}{
		{identity.Caller{Name: "ann"}, 1, true},
		{identity.Caller{Name: "ann"}, 2, false},
		{identity.Caller{Name: "ann"}, 0, true},
		{identity.Caller{Name: "ann"}, 1, false},
		{identity.Caller{Name: "ann", Login: identity.Login{Foreign: true}}, 9, true},
		{identity.Caller{Name: "root", Admin: true}, 2, true},
		{identity.Caller{Name: "root", Admin: true}, 2, true},
		{visitor("192.0.2.1"), 2, true},
		{visitor("192.0.2.1"), 1, false},
		{visitor("192.0.2.2"), 2, true},
		{visitor("192.0.2.3"), 1, false},
	} {
		p, err := g.Enter(UserOf(&c.caller), c.units, func() context.Context { return ended })
		if (err == nil) != c.enters {
			t.Errorf("caller %d: %v", i, err)
		}
		held = append(held, p)
	}
	for _, p := range held {
		p.Leave()
	}
	if len(g.users) > 0 || !g.nobody.TryAcquire(4) {
		t.Errorf("units are still held: %v", g.users)
	}
}
