package rights

import (
	"slices"
	"strconv"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// rower is what has a row in a system table.
type rower interface{ Row() ([]datum.Value, error) }

func rowOf(t *testing.T, r rower) []datum.Value {
	t.Helper()
	row, err := r.Row()
	if err != nil {
		t.Fatal(err)
	}
	return row
}

// office has ann, who may read the schema app and the table 1001, bob in the group staff, which
// owns app, and eve, who has nothing.
func office(t *testing.T) *Rights {
	t.Helper()
	r, err := new(Rights).Change(func(n *Rights) error {
		for _, role := range []*Role{
			{Name: "ann", CanLogin: true},
			{Name: "bob", CanLogin: true},
			{Name: "eve", CanLogin: true, ValidUntil: 500},
			{Name: "staff"},
			{Name: "service", AllRows: true},
			{Name: "boss", CanLogin: true, Superuser: true},
		} {
			if err := n.PutRole(role.Name, rowOf(t, role)); err != nil {
				return err
			}
		}
		n.PutMember("staff", "bob", true)
		n.PutMember(Monitor, "staff", true)
		for _, g := range []*Grant{
			{Role: "ann", Schema: "app", Access: identity.Select},
			{Role: "ann", Schema: "other", Table: 1001, Access: identity.Insert | identity.Select},
			{Role: "staff", Schema: "app", Access: identity.Own},
		} {
			if err := n.PutGrant(g.Role, g.On(), rowOf(t, g)); err != nil {
				return err
			}
		}
		return n.PutToken("t1", rowOf(t, &Token{ID: "t1", Owner: "ann"}))
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestWhoMayDoWhat(t *testing.T) {
	t.Parallel()
	r := office(t)
	reader := &identity.Scope{Schemas: []string{"app"}, Access: identity.Select}
	for _, c := range []struct {
		name   string
		login  identity.Login
		schema string
		table  log.TableID
		want   identity.Access
	}{
		{"ann", identity.Login{}, "app", 0, identity.Select},
		{"ann", identity.Login{}, "app", 1000, identity.Select},
		{"ann", identity.Login{}, "other", 1001, identity.Insert | identity.Select},
		{"ann", identity.Login{}, "other", 1002, 0},
		{"ann", identity.Login{}, "other", 0, 0},
		{"bob", identity.Login{}, "app", 1000, identity.OnSchemas},
		{"eve", identity.Login{}, "app", 1000, 0},
		{"boss", identity.Login{}, "any", 7, identity.OnSchemas},
		{"boss", identity.Login{Scope: reader}, "app", 7, identity.Select},
		{"boss", identity.Login{Scope: reader}, "other", 7, 0},
		{"u1", identity.Login{Foreign: true, Role: "staff"}, "app", 1000, identity.OnSchemas},
		{"u1", identity.Login{Foreign: true, Role: "none:staff"}, "app", 1000, identity.OnSchemas},
		{"u1", identity.Login{Foreign: true, Role: "bob"}, "app", 1000, 0},
	} {
		caller, err := r.Caller(c.name, c.login, 100)
		if err != nil {
			t.Errorf("%s %+v: %v", c.name, c.login, err)
			continue
		}
		if got := r.On(&caller, c.schema, c.table); got != c.want {
			t.Errorf("%s %+v has %s on %s %d, want %s", c.name, c.login, got, c.schema, c.table, c.want)
		}
	}
}

func TestCallers(t *testing.T) {
	t.Parallel()
	r := office(t)
	for _, c := range []struct {
		name    string
		login   identity.Login
		now     int64
		refused bool
		admin   bool
		allRows bool
		may     identity.Access
	}{
		{name: "root", admin: true, allRows: true, may: identity.Admin},
		{name: "boss", admin: true, allRows: true, may: identity.Create},
		{name: "boss", login: identity.Login{Scope: &identity.Scope{}}, allRows: true, may: identity.Create},
		{name: "bob", may: identity.Monitor},
		{name: "eve", now: 499, may: identity.Connect},
		{name: "eve", now: 500, refused: true},
		{name: "staff", refused: true},
		{name: "nobody", refused: true},
		{name: "ann", login: identity.Login{Token: "t1"}, may: identity.Select},
		{name: "ann", login: identity.Login{Token: "t2"}, refused: true},
		{name: "ann", login: identity.Login{Expires: 50}, now: 50, refused: true},
		{name: "ann", login: identity.Login{Foreign: true}, refused: true},
		{name: Anonymous, login: identity.Login{Foreign: true}, refused: true},
		{name: "u1", login: identity.Login{Foreign: true, Role: "service"}, allRows: true, may: identity.Connect},
		{name: "u1", login: identity.Login{Foreign: true, Role: "boss"}, may: identity.Connect},
	} {
		got, err := r.Caller(c.name, c.login, c.now)
		if c.refused != problem.Is(err, problem.Unauthorized) || !c.refused && err != nil {
			t.Errorf("%s %+v at %d: %v", c.name, c.login, c.now, err)
		}
		if !c.refused && (got.Admin != c.admin || got.AllRows != c.allRows || !got.May(c.may)) {
			t.Errorf("%s %+v is %+v", c.name, c.login, got)
		}
	}
}

func TestPoliciesFor(t *testing.T) {
	t.Parallel()
	r, err := office(t).Change(func(n *Rights) error {
		p := &Policy{Table: 1001, Name: "own", For: identity.Select, To: []string{"ann"}, Using: "owner = current_user_id()"}
		return n.PutPolicy(p.Table, p.Name, rowOf(t, p))
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		caller identity.Caller
		schema string
		access identity.Access
		found  int
		limits bool
	}{
		{identity.Caller{Name: "ann"}, "other", identity.Select, 1, true},
		{identity.Caller{Name: "ann"}, "other", identity.Update, 0, true},
		{identity.Caller{Name: "eve"}, "other", identity.Select, 0, true},
		{identity.Caller{Name: "bob"}, "app", identity.Select, 0, false}, // owns it
		{identity.Root, "other", identity.Select, 0, false},
	} {
		got, limited := r.PoliciesFor(&c.caller, c.schema, 1001, false, c.access)
		if len(got) != c.found || limited != c.limits {
			t.Errorf("%s, %s: %d policies, limited %v", c.caller.Name, c.access, len(got), limited)
		}
	}
}

// A service may have millions of users, and what is remembered of roles must not grow with them.
func TestForeignUsersAreNotRemembered(t *testing.T) {
	t.Parallel()
	r := office(t)
	for i := range 1000 {
		c := identity.Caller{Name: "u" + strconv.Itoa(i), Login: identity.Login{Foreign: true, Role: "staff" + strconv.Itoa(i%5)}}
		if !r.IsMember(&c, Authenticated) || r.IsMember(&c, "staff") {
			t.Fatalf("%s acts through %v", c.Name, r.RolesOf(&c))
		}
	}
	if n := len(r.cache.by); n > 5 {
		t.Errorf("%d principals are remembered", n)
	}
}

// A token for some schemas is for nothing that concerns the whole server, such as backups, whoever
// owns it.
func TestTokensForSchemas(t *testing.T) {
	t.Parallel()
	r := office(t)
	for _, name := range []string{"boss", "bob"} {
		c, err := r.Caller(name, identity.Login{Scope: &identity.Scope{Schemas: []string{"app"}}}, 100)
		if err != nil {
			t.Fatal(err)
		}
		if c.May(identity.Admin|identity.Monitor|identity.Peer) || !c.May(identity.Select) || !c.May(identity.Connect) {
			t.Errorf("%s has %s", name, c.Access)
		}
	}
}

func TestLoginMovesToANodeThatIsBehind(t *testing.T) {
	t.Parallel()
	var ann identity.Caller
	for _, lockout := range []int64{10, 0, 10, 11} {
		r, err := office(t).Change(func(n *Rights) error {
			n.PutLockout("ann", lockout)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if ann, err = r.Caller("ann", ann.Login, 1); problem.Is(err, problem.Unauthorized) != (lockout == 11) {
			t.Errorf("a login after the lockout at 10, on a node that has the lockout at %d: %v", lockout, err)
		}
	}
}

func TestPersonalChanges(t *testing.T) {
	r := New()
	change := func(user string, f func(*Rights) error) bool {
		next, err := r.Change(f)
		if err != nil {
			t.Fatal(err)
		}
		personal := next.MarkPersonal(r, user)
		r = next
		return personal
	}
	put := func(role *Role) bool {
		return change(role.Name, func(n *Rights) error { return n.PutRole(role.Name, rowOf(t, role)) })
	}
	if put(&Role{Name: "staff"}) {
		t.Error("the tokens of others can name a new group")
	}
	start := r.Revision()
	if !put(&Role{Name: "ann", CanLogin: true}) || !put(&Role{Name: "backend", CanLogin: true}) ||
		!change("", func(n *Rights) error {
			return n.PutToken("t", rowOf(t, &Token{ID: "t", Owner: "ann", Maker: Maker{Name: "backend"}}))
		}) {
		t.Error("new users and tokens concern everybody")
	}
	if users, ok := r.ChangedUsers(start); !ok || !slices.Equal(users, []string{"backend", "ann"}) {
		t.Errorf("changed: %v, %v", users, ok)
	}
	own, delegated := r.StandingOf(&identity.Caller{Name: "ann"}), r.StandingOf(&identity.Caller{Name: "ann", Login: identity.Login{Token: "t"}})
	if put(&Role{Name: "backend", CanLogin: true, ValidUntil: 1}); !own.HoldsIn(r) || delegated.HoldsIn(r) {
		t.Error("a change of the maker must concern only its tokens")
	}
	change("ann", func(n *Rights) error {
		n.PutMember("backend", "ann", true)
		return nil
	})
	if own = r.StandingOf(&identity.Caller{Name: "ann"}); put(&Role{Name: "backend", CanLogin: true}) || own.HoldsIn(r) {
		t.Error("a change of a user must concern its members")
	}
	if _, ok := r.ChangedUsers(start); ok {
		t.Error("a general change was overlooked")
	}
}
