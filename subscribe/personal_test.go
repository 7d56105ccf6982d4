package subscribe

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
)

// counter counts the changes of a caller.
type counter struct{ atomic.Int64 }

func (c *counter) CallerChanged(*problem.Error) { c.Add(1) }

func (r *sqlRig) countChanges(user string) *counter {
	c, caller := new(counter), r.registry.Callers().Watch(identity.Caller{Name: user})
	r.t.Cleanup(caller.Close)
	caller.Follow(c)
	return c
}

// awaitWatcher returns when the callers have been told of all changes so far.
func (r *sqlRig) awaitWatcher() {
	for range 2 { // the first round may have further callers
		r.sql("CREATE USER witness")
		witness := r.registry.Callers().Watch(identity.Caller{Name: "witness"})
		r.sql("DROP USER witness")
		for ctx := testContext(r.t); witness.Ended() == nil; time.Sleep(time.Millisecond) {
			if ctx.Err() != nil {
				r.t.Fatal("a dropped user is still signed in")
			}
		}
	}
}

func TestChangesOfOtherUsersConcernNobody(t *testing.T) {
	r := newSQLRig(t, Options{})
	r.sql("CREATE ROLE staff")
	r.awaitWatcher()
	var general atomic.Int64
	r.state.OnGeneralChange(func(*catalog.Catalog) { general.Add(1) })
	ann, eve := r.countChanges("ann"), r.countChanges("eve")
	join, plain := r.list("ann", topTickets), r.list("ann", "SELECT id FROM tickets")
	state := plain.table.guard.State()
	for _, sql := range []string{
		"CREATE USER joe PASSWORD 'a long password' IN ROLE staff", "CREATE TOKEN 'one' FOR joe", "CREATE TOKEN 'two' FOR ann",
		"GRANT staff TO eve", "ALTER USER eve PASSWORD 'another password'", "REVOKE staff FROM eve", "DROP USER joe",
	} {
		r.sql("%s", sql)
	}
	r.awaitWatcher()
	r.sql("INSERT INTO tickets VALUES (30, 1, 0, 0, 'below the limit')")
	join.want("")
	plain.want("insert")
	if ann.Load() > 0 || eve.Load() == 0 || general.Load() > 0 || plain.table.guard.State() != state {
		t.Errorf("ann was told %d times and eve %d times, after %d general changes", ann.Load(), eve.Load(), general.Load())
	}
}

// Each change names only the user sam, but ann depends on him.
func TestChangesOfUsersReachThoseWhoDependOnThem(t *testing.T) {
	for name, c := range map[string]struct{ setup, sql string }{
		"member": {"GRANT sam TO ann", "SELECT id FROM private.notes"},
		"view": {
			"GRANT CREATE ON SCHEMA default TO sam; EXECUTE AS USER 'sam' (CREATE VIEW shown AS SELECT id FROM private.notes)",
			"SELECT id FROM shown",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSQLRig(t, Options{})
			r.sql(`CREATE SCHEMA private; CREATE TABLE private.notes (id INT PRIMARY KEY); CREATE ROLE staff;
				GRANT SELECT, SUBSCRIBE ON SCHEMA private TO staff; CREATE USER sam IN ROLE staff; %s`, c.setup)
			l := r.list("ann", c.sql)
			r.sql("REVOKE staff FROM sam")
			events := until(t, l.Subscription, func(received) bool { return true })
			if !slices.ContainsFunc(events, func(e received) bool { return e.Type == "error" }) {
				t.Errorf("got %v", events)
			}
		})
	}
}

// DROP USER also deletes the rows of the user's live queries, which must not be reported as a KILL.
func TestDroppedUserIsUnauthorized(t *testing.T) {
	r := newSQLRig(t, Options{})
	r.sql("GRANT SUBSCRIBE ON people TO PUBLIC")
	for range 10 {
		r.sql("CREATE USER joe")
		s := r.subscribe(as(testContext(t), "joe"), Request{SQL: "SELECT id FROM people", Name: "mine"})
		r.sql("DROP USER joe")
		if events := until(t, s, func(e received) bool { return e.Type == "error" }); !strings.Contains(events[len(events)-1].Data, "unauthorized") {
			t.Fatalf("got %v", events)
		}
	}
}
