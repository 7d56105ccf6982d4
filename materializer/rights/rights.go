package rights

import (
	"slices"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// Rights is an immutable set of roles, privileges and policies. It is safe for concurrent use. The
// zero value contains only the predefined roles.
type Rights struct {
	roles       cow.Map[string, *Role]
	owned       cow.Map[string, struct{}] // the tokens, by ownedKey
	groups      cow.Map[string, []string] // the roles that a role is a member of
	members     cow.Map[string, int]      // the number of members of a role
	grants      cow.Map[string, []*Grant] // by role
	defaults    cow.Map[string, []*Grant] // by role; see Future
	usage       cow.Map[string, []*Grant] // by role; see UsageOf
	policies    cow.IntMap[log.TableID, []*Policy]
	tokens      cow.Map[string, *Token] // by id
	acls        cow.Map[string, []*ACL] // by what they are about
	lockouts    cow.Map[string, int64]  // by user; see Lockout
	closed      bool                    // root has a password, so nobody is root without signing in
	signedSince int64                   // tokens that the server signed before are revoked, in microseconds

	revisions revisions
	cache     *effectiveCache // nil disables caching
}

// New returns the Rights of a server on which nobody has created or granted anything. What callers may
// do is worked out once, as after each Change.
func New() *Rights { return &Rights{cache: newEffectiveCache(), revisions: newRevisions()} }

// Change returns a copy that f has changed.
func (r *Rights) Change(f func(n *Rights) error) (*Rights, error) {
	n := &Rights{
		roles: r.roles.Clone(), groups: r.groups.Clone(), grants: r.grants.Clone(), policies: r.policies.Clone(), tokens: r.tokens.Clone(),
		defaults: r.defaults.Clone(), usage: r.usage.Clone(), acls: r.acls.Clone(), lockouts: r.lockouts.Clone(),
		members: r.members.Clone(), owned: r.owned.Clone(), closed: r.closed, signedSince: r.signedSince, revisions: newRevisions(),
	}
	err := f(n)
	n.cache = newEffectiveCache() // n is immutable from here on
	return n, err
}

// The methods that put and remove what a row of a system table says are for Change alone.

// PutRole adds or replaces a role by its row in system.roles; nil removes the role called name.
func (r *Rights) PutRole(name string, row []datum.Value) error {
	if row == nil {
		r.roles.Delete(name)
		return nil
	}
	role, err := roleOf(row)
	if err != nil {
		return err
	}
	r.roles.Set(name, role)
	return nil
}

// PutMember makes member a member of role, or no longer.
func (r *Rights) PutMember(role, member string, is bool) {
	before, _ := r.groups.Get(member)
	of := slices.DeleteFunc(slices.Clone(before), func(g string) bool { return g == role })
	if is {
		of = append(of, role)
	}
	setOrDelete(&r.groups, member, of)
	if n, _ := r.members.Get(role); n+len(of) > len(before) {
		r.members.Set(role, n+len(of)-len(before))
	} else {
		r.members.Delete(role)
	}
}

// PutGrant adds or replaces a grant by its row in system.grants; nil removes it.
func (r *Rights) PutGrant(role string, on Object, row []datum.Value) error {
	all, _ := r.grantsByRole(on).Get(role)
	all = slices.DeleteFunc(slices.Clone(all), func(g *Grant) bool { return g.On().is(on) })
	if row != nil {
		g, err := grantOf(row)
		if err != nil {
			return err
		}
		all = append(all, g)
	}
	setOrDelete(r.grantsByRole(on), role, all)
	return nil
}

// PutPolicy adds or replaces a policy by its row in system.policies; nil removes it.
func (r *Rights) PutPolicy(table log.TableID, name string, row []datum.Value) error {
	all, _ := r.policies.Get(table)
	all = slices.DeleteFunc(slices.Clone(all), func(p *Policy) bool { return p.Name == name })
	if row != nil {
		p, err := policyOf(row)
		if err != nil {
			return err
		}
		all = append(all, p)
	}
	setOrDelete(&r.policies, table, all)
	return nil
}

// PutToken adds or replaces a token by its row in system.tokens; nil removes it.
func (r *Rights) PutToken(id string, row []datum.Value) error {
	if old, ok := r.tokens.Delete(id); ok {
		r.owned.Delete(ownedKey(old.Owner, id))
	}
	if row == nil {
		return nil
	}
	t, err := tokenOf(row)
	if err == nil {
		r.tokens.Set(id, t)
		r.owned.Set(ownedKey(t.Owner, id), struct{}{})
	}
	return err
}

func ownedKey(owner, token string) string { return owner + "\x00" + token }

// PutRootPassword notes whether root has a password.
func (r *Rights) PutRootPassword(has bool) { r.closed = has }

// Lockout returns the time of a user's last NOLOGIN in microseconds, or 0 if there was none.
func (r *Rights) Lockout(user string) int64 {
	at, _ := r.lockouts.Get(user)
	return at
}

// PutLockout sets the Lockout of a user.
func (r *Rights) PutLockout(user string, at int64) {
	if at == 0 {
		r.lockouts.Delete(user)
	} else {
		r.lockouts.Set(user, at)
	}
}

// SignedSince returns the time before which signed tokens are revoked, in microseconds.
func (r *Rights) SignedSince() int64 { return r.signedSince }

// PutSignedSince revokes all tokens that the server has signed before, in microseconds.
func (r *Rights) PutSignedSince(at int64) { r.signedSince = at }

// lists is a cow.Map or cow.IntMap of slices.
type lists[K, V any] interface {
	Set(K, []V)
	Delete(K) ([]V, bool)
}

func setOrDelete[K, V any](m lists[K, V], key K, all []V) {
	if len(all) == 0 {
		m.Delete(key)
		return
	}
	m.Set(key, all)
}

// root is the role of that name unless its row says more.
var root = Role{Name: Root, CanLogin: true, Superuser: true, AllRows: true}

// Role returns a role that was created, or root; nil if there is none. Nobody changes it.
func (r *Rights) Role(name string) *Role {
	if role, ok := r.roles.Get(name); ok {
		return role
	}
	if name == Root {
		return &root
	}
	return nil
}

// Exists reports whether there is a role of that name, created or predefined.
func (r *Rights) Exists(name string) bool {
	return IsPredefined(name) || r.Role(name) != nil || r.IsStandard(name)
}

// Roles returns the roles that were created, sorted by name.
func (r *Rights) Roles() []*Role { return r.roles.Values() }

// Token returns an API token by its id, nil if there is none.
func (r *Rights) Token(id string) *Token {
	t, _ := r.tokens.Get(id)
	return t
}

// Tokens returns all API tokens, sorted by id.
func (r *Rights) Tokens() []*Token { return r.tokens.Values() }

// TokensAround returns up to n tokens from an id on, followed by the first ones.
func (r *Rights) TokensAround(id string, n int) (all []*Token) {
	for _, from := range []string{id, ""} {
		r.tokens.Ascend(from, func(_ string, t *Token) bool {
			if len(all) < min(n, r.tokens.Len()) {
				all = append(all, t)
			}
			return len(all) < min(n, r.tokens.Len())
		})
	}
	return all
}

// Groups returns the roles that a role was made a member of, in the order of the grants.
func (r *Rights) Groups(member string) []string {
	of, _ := r.groups.Get(member)
	return of
}

// Grants returns what was granted to a role itself.
func (r *Rights) Grants(role string) []*Grant {
	all, _ := r.grants.Get(role)
	return all
}

// Policies returns all policies of a table.
func (r *Rights) Policies(t log.TableID) []*Policy {
	all, _ := r.policies.Get(t)
	return all
}
