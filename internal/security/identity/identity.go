// Package identity describes the caller of a request and the caller's privileges. The protocol
// servers (api, api/kafka, cluster) store a Caller in the request context and check the
// required Access before they process the request. Lower layers read the Caller from the context.
package identity

import (
	"context"
	"iter"
	"slices"
	"strings"
	"unique"
)

// Caller is the user of a request. The rights package makes callers; it is immutable.
type Caller struct {
	Name  string // unique user name; the value of current_user
	Admin bool   // may do everything, and may change the catalog
	// sees and changes the rows of all users, whatever the policies of a table say
	AllRows bool
	// what else the caller may do at least somewhere; the rights package decides for which tables
	Access Access
	Login  Login  // how the caller has signed in; zero for the server's own work
	Behalf Behalf // zero outside routines and triggers

	Subscribes bool // it runs a live query
	Maintains  bool // it alters or truncates a table, which FORCE ROW LEVEL SECURITY does not restrict
	Resolved   bool // it uses names that a stored definition has resolved, and so needs no USAGE
}

// Reading returns the privilege that the caller needs on the tables and views of a query.
func (c *Caller) Reading() Access {
	if c.Subscribes {
		return Subscribe
	}
	return Select
}

// Login is what is known from signing in. A caller is made from it, again whenever the rights of
// users change.
type Login struct {
	Open bool // nobody has signed in, here or to make the token, and the server lets everybody in
	// a user of an identity provider, or of the service that made the token. Such a user is no role
	// of this server, even if one has the same name.
	Foreign bool
	Role    string // the roles that a foreign user has by the token, as JoinRoles writes them
	Claims  string // the token's claims as a JSON object, which jwt('path') reads; empty: none
	Token   string // id of the API token; empty: none was used
	Signed  int64  // when the server signed the token or ticket, in microseconds; 0: it was none
	Scope   *Scope // what the token may be used for; nil: everything that its owner may do
	Expires int64  // when the token expires, in microseconds; 0: never
	Address string // of the client, without its port
	// when the user was created, in microseconds; 0: not known yet. A user who is created later under
	// the same name is somebody else.
	Since int64
	// Epoch is greater than the time of every NOLOGIN of the user before this login, and not greater
	// than that of any later one. 0: not known yet.
	Epoch int64
	By    Service // the maker of the token; zero if nobody who acts for others made it
	Key   Key     // the identity provider's key that signed the token; nil if it cannot be withdrawn
	// Temporary is the schema of the SQL session's temporary objects; empty: there is no session
	Temporary string
	// Settings has the custom settings of the SQL session. It may be nil.
	Settings *Settings

	origin unique.Handle[Origin] // zero unless the caller has assumed a role
}

// Service is a caller that makes tokens for others. The tokens are valid only while it could make
// them again.
type Service struct {
	Name  string // of a user of this server; empty for a foreign user
	Since int64  // when that user was created, in microseconds; 0: unknown
	Roles string // of a foreign user, as JoinRoles writes them
}

// Key is a published key of an identity provider.
type Key interface {
	// ID identifies the key on every node.
	ID() string
	// Withdrawn reports whether the provider has stopped publishing the key.
	Withdrawn() bool
}

// roleSeparator cannot occur in the name of a role.
const roleSeparator = ":"

// JoinRoles returns a list of roles as one comparable value.
func JoinRoles(roles []string) string { return strings.Join(roles, roleSeparator) }

// Roles returns the roles that a foreign user has by the token.
func (l *Login) Roles() iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := l.Role; rest != ""; {
			var role string
			if role, rest, _ = strings.Cut(rest, roleSeparator); !yield(role) {
				return
			}
		}
	}
}

// FirstRole returns the first of Roles, or "" if there is none. It is the value of current_role()
// and owns what the user creates.
func (l *Login) FirstRole() string {
	first, _, _ := strings.Cut(l.Role, roleSeparator)
	return first
}

// Scope limits a token.
type Scope struct {
	Schemas []string `json:"schemas,omitempty"` // empty: all
	Access  Access   `json:"access,omitempty"`  // 0: all
}

// Covers reports whether a token may be used for a schema.
func (s *Scope) Covers(schema string) bool {
	return s == nil || len(s.Schemas) == 0 || slices.Contains(s.Schemas, schema)
}

// Root is the caller of the server's own work. Whoever sends a request without signing in is the
// same user as long as root has no password.
var Root = Caller{Name: "root", Admin: true, AllRows: true}

type key struct{}

// NewContext returns a context that carries c.
func NewContext(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, key{}, c)
}

// Source is a caller who stays, and whose rights may change meanwhile.
type Source interface {
	Caller() Caller // as of now
}

// WithSource returns a context whose caller is always what s says by then.
func WithSource(ctx context.Context, s Source) context.Context {
	return context.WithValue(ctx, key{}, s)
}

// SourceOf returns what WithSource has put into ctx, or nil.
func SourceOf(ctx context.Context) Source {
	s, _ := ctx.Value(key{}).(Source)
	return s
}

// FromContext returns the caller of ctx. The second result is false if nobody set one: the request
// must then be refused, never treated as Root.
func FromContext(ctx context.Context) (Caller, bool) {
	switch v := ctx.Value(key{}).(type) {
	case Caller:
		return v, true
	case Source:
		return v.Caller(), true
	default:
		return Caller{}, false
	}
}
