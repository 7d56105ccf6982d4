package identity

import (
	"cmp"
	"unique"
)

// Origin describes how a caller has come to act as a role other than the one that signed in.
type Origin struct {
	SessionUser string // of SET SESSION AUTHORIZATION; empty: the user who signed in
	Definer     bool   // the role owns the running SECURITY DEFINER routine
	Uncommitted bool   // the role or the membership exists only in the caller's transaction

	// These are the name and the parts of the Login that the role has replaced.
	name, roles  string
	foreign      bool
	since, epoch int64
}

// Assumed reports whether the login acts as another role.
func (l *Login) Assumed() bool { return l.origin != unique.Handle[Origin]{} }

// Origin returns the zero value unless the login is Assumed.
func (l *Login) Origin() Origin {
	if !l.Assumed() {
		return Origin{}
	}
	return l.origin.Value()
}

// As returns c as another role, without privileges. It keeps the token with its claims and limits.
func (c *Caller) As(role string, o Origin) Caller {
	user := c.SignedIn()
	l := user.Login
	o.name, o.roles, o.foreign, o.since, o.epoch = user.Name, l.Role, l.Foreign, l.Since, l.Epoch
	l.origin, l.Role, l.Foreign, l.Since, l.Epoch = unique.Make(o), "", false, 0, 0
	return Caller{Name: role, Login: l}
}

// SignedIn is the inverse of As, and also omits the privileges. It returns c unless that is Assumed.
func (c *Caller) SignedIn() Caller {
	if !c.Login.Assumed() {
		return *c
	}
	l, o := c.Login, c.Login.Origin()
	l.origin, l.Role, l.Foreign, l.Since, l.Epoch = unique.Handle[Origin]{}, o.roles, o.foreign, o.since, o.epoch
	return Caller{Name: o.name, Login: l}
}

// SessionUser returns the value of session_user.
func (c *Caller) SessionUser() string {
	o := c.Login.Origin()
	return cmp.Or(o.SessionUser, o.name, c.Name)
}

// Session identifies what results can depend on besides the name and the token. It is comparable.
type Session struct {
	origin   unique.Handle[Origin]
	settings digest
}

// Session returns the part of a cache key that separates the tenants of one user.
func (l *Login) Session() Session {
	if l.Settings == nil {
		return Session{origin: l.origin}
	}
	return Session{l.origin, l.Settings.digest}
}
