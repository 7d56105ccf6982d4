package identity

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

func TestRequire(t *testing.T) {
	t.Parallel()
	reader := Caller{Name: "ann", Access: Select | Subscribe | Connect}
	for _, c := range []struct {
		caller Caller
		access Access
		may    bool
	}{
		{Root, Admin, true},
		{Root, 0, true},
		{reader, Select, true},
		{reader, Write, false},
		{reader, Connect, true},
		{reader, Public, true},
		{reader, 0, false},
		{Caller{}, Public, true},
		{Caller{}, Connect, false},
	} {
		err := Require(NewContext(t.Context(), c.caller), c.access)
		code := problem.Forbidden
		if c.caller.Name == "" {
			code = problem.Unauthorized
		}
		if err != nil != !c.may || err != nil && !problem.Is(err, code) {
			t.Errorf("%q asks for %q: %v", c.caller.Name, c.access, err)
		}
	}
	if err := Require(t.Context(), Public); !problem.Is(err, problem.Forbidden) {
		t.Errorf("without a caller: %v", err)
	}
	if s := (Select | Peer).String(); s != "SELECT, PEER" {
		t.Errorf("the access is called %q", s)
	}
}
