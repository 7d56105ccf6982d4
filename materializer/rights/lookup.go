package rights

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
)

// GrantsOn returns the grants that name this very object, or one of its columns.
func (r *Rights) GrantsOn(o Object) []*Grant {
	var found []*Grant
	r.grants.Scan(func(_ string, all []*Grant) bool {
		for _, g := range all {
			if o.contains(g.On()) {
				found = append(found, g)
			}
		}
		return true
	})
	return found
}

// GrantOf returns what was granted to a role itself on this very object, nil if nothing was.
func (r *Rights) GrantOf(role string, o Object) *Grant {
	all, _ := r.grantsByRole(o).Get(role)
	for _, g := range all {
		if g.On().is(o) {
			return g
		}
	}
	return nil
}

// Members returns the roles that were made members of a role itself.
func (r *Rights) Members(role string) []string {
	if _, ok := r.members.Get(role); !ok {
		return nil
	}
	var members []string
	r.groups.Scan(func(member string, of []string) bool {
		if slices.Contains(of, role) {
			members = append(members, member)
		}
		return true
	})
	return members
}

// IsDirectMember reports whether a role itself was made a member of another.
func (r *Rights) IsDirectMember(member, of string) bool { return slices.Contains(r.Groups(member), of) }

// IsWithin reports whether a role is a member of another, directly or through others, or the same.
func (r *Rights) IsWithin(role, other string) bool {
	if role == other {
		return true
	}
	return slices.ContainsFunc(r.Groups(role), func(group string) bool { return r.IsWithin(group, other) })
}

// TokensOf returns the API tokens of a user.
func (r *Rights) TokensOf(owner string) []*Token {
	var all []*Token
	prefix := ownedKey(owner, "")
	r.owned.Ascend(prefix, func(key string, _ struct{}) bool {
		id, ok := strings.CutPrefix(key, prefix)
		if t := r.Token(id); ok && t != nil {
			all = append(all, t)
		}
		return ok
	})
	return all
}

// PoliciesTo returns the policies that name a role.
func (r *Rights) PoliciesTo(role string) []*Policy {
	var found []*Policy
	r.policies.Scan(func(_ log.TableID, all []*Policy) bool {
		for _, p := range all {
			if slices.Contains(p.To, role) {
				found = append(found, p)
			}
		}
		return true
	})
	return found
}
