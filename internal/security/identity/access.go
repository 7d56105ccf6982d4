package identity

import (
	"context"
	"math/bits"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// Access is a set of rights. Each HTTP route, each message of a WebSocket, each call between nodes
// and each Kafka API key names one in the table that lists it; a caller needs at least one right of
// the set. Grants give the rights on schemas and tables.
type Access uint32

// The rights. The zero Access is none of them: only an administrator has it, so what was listed
// without an access is closed to everybody else.
const (
	Public  Access = 1 << iota // needs no right: callers without any have it too
	Connect                    // to be signed in, or to have been granted anything

	// Granted on schemas and tables.
	Select
	Insert
	Update
	Delete
	Subscribe // live queries
	Consume   // topics and consumer groups
	Produce   // records
	Flush     // jobs that write tables to files
	Create    // tables and views in a schema
	Own       // everything with a table or schema, its definition and its grants included

	// Granted as membership of a predefined role.
	Monitor     // metrics, and the state of nodes
	Impersonate // to act for users, and to make tokens for them

	Admin // members of the cluster, backups, roles
	Peer  // what nodes ask of each other

	// History is granted on schemas and tables. It follows the others because tokens store these
	// numbers.
	History

	// Usage and NoUsage record the last GRANT or REVOKE of USAGE on a schema. No caller has them.
	Usage
	NoUsage
)

const (
	// Write is for whatever writes rows in several ways.
	Write = Insert | Update | Delete
	// OnTables are the rights that a table has.
	OnTables = Select | Write | Subscribe | Consume | Produce | Flush | Own | History
	// OnSchemas are the rights that a schema has: those on all of its tables, and Create.
	OnSchemas = OnTables | Create
)

var accessNames = [...]string{
	"PUBLIC", "CONNECT", "SELECT", "INSERT", "UPDATE", "DELETE", "SUBSCRIBE", "CONSUME", "PRODUCE", "FLUSH", "CREATE", "OWNER",
	"MONITOR", "IMPERSONATE", "ADMIN", "PEER", "HISTORY", "USAGE", "NO USAGE",
}

// String returns the names of the rights, such as "SELECT, INSERT".
func (a Access) String() string {
	var names []string
	for rest := a; rest != 0; rest &= rest - 1 {
		i := bits.TrailingZeros32(uint32(rest))
		if i >= len(accessNames) {
			names = append(names, strconv.Itoa(i))
			continue
		}
		names = append(names, accessNames[i])
	}
	return strings.Join(names, ", ")
}

// ParseAccess reads what String returns, in any letter case.
func ParseAccess(s string) (Access, error) {
	var all Access
	for name := range strings.SplitSeq(s, ",") {
		one := Access(0)
		for i, known := range accessNames {
			if strings.EqualFold(strings.TrimSpace(name), known) {
				one = 1 << i
			}
		}
		if one == 0 {
			return 0, problem.New(problem.BadRequest, "%q is not a privilege", strings.TrimSpace(name)).WithHint("privileges are %s", OnSchemas)
		}
		all |= one
	}
	return all, nil
}

// May reports whether c has one of the rights in a.
func (c Caller) May(a Access) bool { return c.Admin || (c.Access|Public)&a != 0 }

// Outranks reports whether c has a privilege that no grant on a table is asked for, and that later,
// the same caller under newer rights, has lost.
func (c Caller) Outranks(later Caller) bool {
	return c.Admin && !later.Admin || c.AllRows && !later.AllRows ||
		c.May(Impersonate) && !later.May(Impersonate) || c.May(Monitor) && !later.May(Monitor)
}

// ErrDemoted returns the refusal of a request whose caller has lost such a privilege since signing in.
func ErrDemoted() error {
	return problem.New(problem.Forbidden, "a privilege was withdrawn after the request arrived").
		WithHint("a new request runs with the present privileges")
}

// Require returns nil if the caller of ctx has one of the rights in a, else the *problem.Error that
// the client is told.
func Require(ctx context.Context, a Access) error {
	c, ok := FromContext(ctx)
	switch {
	case !ok:
		return problem.New(problem.Forbidden, "the request has no caller")
	case !c.May(a) && c.Name == "":
		return problem.New(problem.Unauthorized, "this takes signing in").
			WithHint("send a user and a password, or a token, in the Authorization header")
	case !c.May(a):
		return problem.New(problem.Forbidden, "%s may not do this", c.Describe()).WithHint("it takes one of these privileges: %s", a)
	}
	return nil
}

// Describe names the caller in an error.
func (c Caller) Describe() string {
	if c.Name == "" {
		return "a caller who has not signed in"
	}
	return "the user " + strconv.Quote(c.Name)
}
