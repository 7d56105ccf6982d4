package rights

import (
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/identity"
)

// standing is what a caller has by its name, or a foreign user by its roles. It is worked out once.
type standing struct {
	roles     []string // that it acts through: see through
	grants    []*Grant // of all of them
	somewhere identity.Access
	super     bool
	allRows   bool // BYPASSRLS, which is not inherited through membership
	lockedOut bool // it is a role that has API tokens but cannot log in
}

// actor is what a standing depends on.
type actor struct {
	name    string
	roles   string // of a foreign user, as identity.JoinRoles writes them
	foreign bool
}

// standings remembers the standing of each actor. The map has a type of its own, because asking a
// sync.Map would allocate a key for each question, of which a request has several.
type standings struct {
	mu sync.RWMutex
	by map[actor]*standing
}

// maxStandings bounds the memory for foreign users, whose tokens can name any combination of roles.
const maxStandings = 100_000

func newStandings() *standings { return &standings{by: map[actor]*standing{}} }

// standingOf returns the standing of a caller.
func (r *Rights) standingOf(c *identity.Caller) *standing {
	a := actor{name: c.Name}
	if c.Login.Foreign { // of whom there may be any number: their names give them no rights
		a = actor{foreign: true, roles: c.Login.Role}
	}
	if r.known == nil {
		return r.newStanding(a)
	}
	r.known.mu.RLock()
	s := r.known.by[a]
	r.known.mu.RUnlock()
	if s == nil {
		s = r.newStanding(a)
		r.known.mu.Lock()
		if a.foreign && len(r.known.by) >= maxStandings {
			clear(r.known.by)
		}
		r.known.by[a] = s
		r.known.mu.Unlock()
	}
	return s
}

func (r *Rights) newStanding(a actor) *standing {
	own := r.ownRoles(a)
	s := &standing{roles: r.through(a, own)}
	for _, role := range s.roles {
		s.grants = append(s.grants, r.Grants(role)...)
		s.somewhere |= r.somewhere(role)
	}
	for _, name := range own {
		if role := r.Role(name); role != nil {
			s.super = s.super || role.Superuser && !a.foreign
			s.allRows = s.allRows || role.AllRows
			s.lockedOut = !a.foreign && !role.CanLogin && len(r.TokensOf(name)) > 0
		}
	}
	return s
}

// IsLockedOutWithTokens reports whether a role cannot log in but has API tokens, as only a user can.
func (r *Rights) IsLockedOutWithTokens(name string) bool {
	return r.standingOf(&identity.Caller{Name: name}).lockedOut
}

// ownRoles returns the role of a user, or the existing groups that a foreign user's token names.
func (r *Rights) ownRoles(a actor) (own []string) {
	if a.name != "" {
		return []string{a.name}
	}
	for role := range (&identity.Login{Role: a.roles}).Roles() {
		if r.groupOf(role) != nil {
			own = append(own, role)
		}
	}
	return own
}

// through returns the roles that an actor acts through: its own, the groups of those, and the
// predefined ones that everybody has.
func (r *Rights) through(a actor, own []string) []string {
	all := []string{Everybody}
	if a.foreign || a.name != "" && a.name != Anonymous {
		all = append(all, Authenticated)
	}
	all = append(all, own...)
	for i := 0; i < len(all); i++ { // all grows
		for _, g := range r.Groups(all[i]) {
			if !slices.Contains(all, g) {
				all = append(all, g)
			}
		}
	}
	return all
}
