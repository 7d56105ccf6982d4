package txbudget

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

func TestBudget(t *testing.T) {
	t.Parallel()
	b := New(16 << 20)
	var open []*Account
	begin := func(user string, mib int, fits bool) *Account {
		t.Helper()
		a := b.Open(&identity.Caller{Name: user, Admin: user == "root"})
		if err := a.Reserve(mib << 20); problem.Is(err, problem.OutOfMemory) == fits {
			t.Fatalf("%d MiB for %s, with %s in use: %v", mib, user, b.Used(), err)
		}
		open = append(open, a)
		return a
	}
	end := func() {
		t.Helper()
		for _, a := range open {
			a.Set(0)
		}
		if b.Used() != 0 || len(b.users) != 0 {
			t.Fatalf("%s remain, of %v", b.Used(), b.users)
		}
	}

	begin("ann", 6, true)
	begin("ann", 3, false) // a user gets half
	begin("root", 5, true)
	begin("root", 5, true)
	begin("root", 2, false)
	end()

	begin("ann", 100, true) // alone
	begin("bob", 2, false)
	for _, user := range []string{"ann", "bob"} { // the reserve
		begin(user, 1, true)
		begin(user, 1, true)
	}
	begin("root", 1, false)
	end()

	begin("ann", 100, true)
	for i := range 3 { // those on disk have their own budget
		a := begin("root", 0, true)
		a.MoveToDisk(true)
		if err := a.Reserve(7 << 20); (err == nil) != (i < 2) {
			t.Errorf("transaction %d on disk: %v", i, err)
		}
	}
	end()

	a := begin("root", 2, true)
	a.UserLimit = 3 << 20
	if err := a.Reserve(4 << 20); !problem.Is(err, problem.OutOfMemory) {
		t.Errorf("beyond the user's limit: %v", err)
	}
	end()
}
