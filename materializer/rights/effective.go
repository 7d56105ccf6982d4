package rights

import (
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/security/identity"
)

// effectiveRights are the roles and privileges that a caller has directly or through membership.
// They depend on the name of a local user or the roles of a foreign user, and are computed once.
type effectiveRights struct {
	roles     []string // see effectiveRoles
	grants    []*Grant // of all these roles
	usable    []string // the schemas on which one of these roles was granted USAGE
	closed    []string // the schemas in which a revocation of USAGE suspends all privileges
	somewhere identity.Access
	onAll     identity.Access // the privileges on all schemas
	super     bool
	allRows   bool // BYPASSRLS, which is not inherited through membership
	lockedOut bool // the role has API tokens but cannot log in
}

// principal is the part of a caller that its effectiveRights depend on.
type principal struct {
	name    string
	roles   string // of a foreign user, as identity.JoinRoles writes them
	foreign bool
	assumed bool // by SET ROLE
}

// effectiveCache holds the effectiveRights of each principal. It does not use a sync.Map, which would
// allocate a key for each of the several lookups in a request.
type effectiveCache struct {
	mu sync.RWMutex
	by map[principal]*effectiveRights
}

// maxCachedPrincipals bounds the cache, because the tokens of foreign users can name any combination
// of roles.
const maxCachedPrincipals = 100_000

func newEffectiveCache() *effectiveCache {
	return &effectiveCache{by: map[principal]*effectiveRights{}}
}

// effectiveOf returns the effectiveRights of a caller.
func (r *Rights) effectiveOf(c *identity.Caller) *effectiveRights {
	a := principal{name: c.Name, assumed: c.Login.Assumed() && !c.Login.Origin().Definer}
	if c.Login.Foreign { // their number is unbounded, and their names confer no privileges
		a = principal{foreign: true, roles: c.Login.Role}
	}
	if r.cache == nil {
		return r.computeEffective(a)
	}
	r.cache.mu.RLock()
	s := r.cache.by[a]
	r.cache.mu.RUnlock()
	if s == nil {
		s = r.computeEffective(a)
		r.cache.mu.Lock()
		if a.foreign && len(r.cache.by) >= maxCachedPrincipals {
			clear(r.cache.by)
		}
		r.cache.by[a] = s
		r.cache.mu.Unlock()
	}
	return s
}

func (r *Rights) computeEffective(a principal) *effectiveRights {
	own := r.ownRoles(a)
	s := &effectiveRights{roles: r.effectiveRoles(a, own)}
	for _, role := range s.roles {
		s.grants = append(s.grants, r.Grants(role)...)
		s.somewhere |= r.somewhere(role)
		s.onAll |= r.implied(role) & identity.OnTables
	}
	for _, name := range own {
		if role := r.Role(name); role != nil {
			s.super = s.super || role.Superuser && !a.foreign
			s.allRows = s.allRows || role.AllRows
			s.lockedOut = !a.foreign && !role.CanLogin && len(r.TokensOf(name)) > 0
		}
	}
	r.addUsage(s)
	return s
}

// IsLockedOutWithTokens reports whether a role cannot log in but has API tokens, which only a user
// can have.
func (r *Rights) IsLockedOutWithTokens(name string) bool {
	return r.effectiveOf(&identity.Caller{Name: name}).lockedOut
}

// ownRoles returns the role of a user, or the existing groups that a foreign user's token names.
func (r *Rights) ownRoles(a principal) (own []string) {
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

// effectiveRoles returns the roles whose privileges a principal has: its own, the groups that they
// belong to, and the predefined roles that apply to everyone.
func (r *Rights) effectiveRoles(a principal, own []string) []string {
	all := []string{Everybody}
	isGroup := a.assumed && (r.groupOf(a.name) != nil || r.IsStandard(a.name)) // a gateway may use it for visitors
	if a.foreign || a.name != "" && a.name != Anonymous && !isGroup {
		all = append(all, Authenticated)
	}
	all = append(all, own...)
	for i := 0; i < len(all); i++ { // all grows during the loop
		if role := r.Role(all[i]); role != nil && role.NoInherit {
			continue
		}
		for _, g := range slices.Concat(r.Groups(all[i]), r.impliedGroups(all[i])) {
			if !slices.Contains(all, g) {
				all = append(all, g)
			}
		}
	}
	return all
}
