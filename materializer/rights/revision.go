package rights

import (
	"slices"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Revision identifies a change of the rights. It is unique within the process.
type Revision uint64

var lastRevision atomic.Uint64

// revisions tells which callers the changes of the rights have concerned. A personal change concerns only
// the callers who depend on one user. Any other is general.
type revisions struct {
	general  Revision                  // the last general change
	personal cow.Map[string, Revision] // the last change of each user since then
	journal  *personalChange           // the last one of those, or nil
}

type personalChange struct {
	user        string
	after, this Revision
	previous    *personalChange // nil if it is forgotten
	length      int
}

// maxJournal is the number of personal changes after which the earlier ones are forgotten.
const maxJournal = 1 << 16

func newRevisions() revisions { return revisions{general: Revision(lastRevision.Add(1))} }

// Revision returns the last change that has concerned anybody.
func (r *Rights) Revision() Revision {
	if j := r.revisions.journal; j != nil {
		return j.this
	}
	return r.revisions.general
}

// MarkPersonal records that r, which Change has just made of before, differs only for a user, provided that
// no other role can depend on that one. An empty name means that it differs for no existing caller.
func (r *Rights) MarkPersonal(before *Rights, user string) (ok bool) {
	if user == "" {
		r.revisions = before.revisions
		return true
	}
	if !before.isPlainUser(user) || !r.isPlainUser(user) {
		return false
	}
	change := &personalChange{user: strings.Clone(user), after: before.Revision(), this: r.revisions.general}
	if last := before.revisions.journal; last != nil && last.length < maxJournal {
		change.previous, change.length = last, last.length+1
	}
	r.revisions = revisions{before.revisions.general, before.revisions.personal.Clone(), change}
	r.revisions.personal.Set(change.user, change.this)
	return true
}

// isPlainUser reports whether a name is that of no group, which members or the tokens of others could use.
func (r *Rights) isPlainUser(name string) bool {
	_, hasMembers := r.members.Get(name)
	return !hasMembers && r.groupOf(name) == nil && name != Anonymous && !IsPredefined(name) && !slices.Contains(standardRoles, name)
}

// ChangedUsers returns the users of the changes after a revision. It reports false if these may concern
// any caller.
func (r *Rights) ChangedUsers(after Revision) (users []string, ok bool) {
	if after == r.Revision() {
		return nil, true
	}
	for j := r.revisions.journal; j != nil; j = j.previous {
		if users = append(users, j.user); j.after == after {
			return users, true
		}
	}
	return nil, false
}

// Standing is the state of the rights of one caller. It is immutable.
type Standing struct {
	Users    []string // whose personal changes concern the caller
	Revision Revision // the last change that has concerned it
}

// StandingOf returns the Standing of a caller.
func (r *Rights) StandingOf(c *identity.Caller) Standing {
	users := []string{c.Name}
	for _, name := range r.usersBehind(c) {
		if name != "" && !slices.Contains(users, name) {
			users = append(users, name)
		}
	}
	return Standing{users, r.revisionOf(users)}
}

// RevisionOf returns the Revision of StandingOf.
func (r *Rights) RevisionOf(c *identity.Caller) Revision {
	if r.revisions.journal == nil {
		return r.revisions.general
	}
	behind := r.usersBehind(c)
	return max(r.revisionOf([]string{c.Name}), r.revisionOf(behind[:]))
}

// usersBehind returns the users who let c act under its name. Some are empty.
func (r *Rights) usersBehind(c *identity.Caller) (all [4]string) {
	all[0] = c.Login.By.Name
	if t := r.Token(c.Login.Token); t != nil {
		all[1] = t.Maker.Name
	}
	if c.Login.Assumed() {
		all[2], all[3] = c.SignedIn().Name, c.SessionUser()
	}
	return all
}

func (r *Rights) revisionOf(users []string) Revision {
	last := r.revisions.general
	for _, name := range users {
		if name != "" {
			own, _ := r.revisions.personal.Get(name)
			last = max(last, own)
		}
	}
	return last
}

// HoldsIn reports whether the caller has the same rights in r.
func (s *Standing) HoldsIn(r *Rights) bool { return r.revisionOf(s.Users) == s.Revision }
