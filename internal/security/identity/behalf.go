package identity

import "cmp"

// Behalf names the user for whom a routine or a trigger runs, whatever privileges it has. In the zero
// value, the caller acts for itself.
type Behalf struct {
	ID    string // the value of current_user_id(); empty: the name of the caller
	Owner string // whose rows of user tables the caller reads and writes; empty: as without a Behalf

	// AllUsers tells that the user who has called the routine sees the rows of all users.
	AllUsers bool
	// NamesUser tells that the running statement names the column _user. It then reaches all the rows
	// that the privileges of the caller allow.
	NamesUser bool
}

// ID returns the value of current_user_id().
func (c *Caller) ID() string { return cmp.Or(c.Behalf.ID, c.Name) }

// RowOwner returns the user to whom the new rows of user tables belong by default. Unless SeesAllUsers
// holds, c reaches no other rows.
func (c *Caller) RowOwner() string { return cmp.Or(c.Behalf.Owner, c.Name) }

// SeesAllUsers reports whether c reaches the rows of all users in user tables.
func (c *Caller) SeesAllUsers() bool {
	b := &c.Behalf
	return b.AllUsers || c.AllRows && (b.Owner == "" || b.NamesUser)
}

// Delegate returns the Behalf of code that runs for c with the privileges of another role.
func (c *Caller) Delegate() Behalf {
	user := *c
	user.Behalf.NamesUser = false
	return Behalf{ID: c.ID(), Owner: c.RowOwner(), AllUsers: user.SeesAllUsers()}
}
