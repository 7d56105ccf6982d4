package rights

import (
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// The predefined roles. They exist without a row, cannot be changed or dropped, and are granted to
// others, or get grants, like any role.
const (
	Root          = "root"          // the superuser that each server has
	Everybody     = "public"        // all callers are members
	Authenticated = "authenticated" // everybody who has signed in is a member
	Monitor       = "monitor"       // members read metrics and the system tables
	Impersonator  = "impersonator"  // members act for users, and make tokens for them
)

// Anonymous is the role of callers who have not signed in. It exists only if somebody creates it;
// without it, such callers are refused.
const Anonymous = "anonymous"

// Role is a user, or a group of users.
type Role struct {
	Name       string
	CanLogin   bool
	Superuser  bool  // may do everything
	AllRows    bool  // BYPASSRLS: sees the rows of all users, whatever policies say
	ValidUntil int64 // microseconds; 0: for ever
	Limits     Limits
	Created    int64 // microseconds
	Attributes
}

// Attributes are the options of a role that require feature.Routines.
type Attributes struct {
	NoInherit  bool `json:"no_inherit,omitempty"`  // it has the privileges of its groups only after SET ROLE
	CreateRole bool `json:"create_role,omitempty"` // it manages the roles that are not Protected
	CreateDB   bool `json:"create_db,omitempty"`   // it is only reported, because there is one database

	// Gateway records a grant of Authenticated, which apply rejects as a membership. It allows SET ROLE.
	Gateway bool `json:"gateway,omitempty"`
}

// IsPrivileged reports whether r has an attribute that neither its members nor impersonators get.
// r may be nil.
func (r *Role) IsPrivileged() bool { return r != nil && (r.Superuser || r.AllRows || r.CreateRole) }

// CreatesRoles reports whether a caller may use CREATEROLE, which a limited token does not include.
func (r *Rights) CreatesRoles(c *identity.Caller) bool {
	role := r.Role(c.Name)
	return role != nil && role.CreateRole && !c.Login.Foreign && c.Login.Scope == nil
}

// Protected reports whether only administrators may manage a role and its members.
func (r *Rights) Protected(name string) bool {
	role := r.Role(name)
	return IsPredefined(name) || r.IsStandard(name) || name == Anonymous || role != nil && (role.Superuser || role.AllRows) ||
		slices.ContainsFunc(r.Groups(name), r.Protected)
}

// RoleLimits is the column limits of system.roles.
type RoleLimits struct {
	Limits
	Attributes
}

// IsPredefined reports whether a role has the name without having been created.
func IsPredefined(name string) bool {
	return slices.Contains([]string{Root, Everybody, Authenticated, Monitor, Impersonator}, name)
}

// Row returns the row of system.roles.
func (r *Role) Row() ([]datum.Value, error) {
	limits, err := json.Marshal(RoleLimits{r.Limits, r.Attributes})
	return []datum.Value{
		datum.TextOf(r.Name), datum.BoolOf(r.CanLogin), datum.BoolOf(r.Superuser), datum.BoolOf(r.AllRows), instantOf(r.ValidUntil),
		datum.JSONOf(string(limits)), datum.IntOf(datum.TimestampTZ, r.Created),
	}, err
}

func roleOf(row []datum.Value) (*Role, error) {
	r := &Role{
		Name: row[0].Str(), CanLogin: isTrue(row[1]), Superuser: isTrue(row[2]), AllRows: isTrue(row[3]),
		ValidUntil: microsOf(row[4]), Created: microsOf(row[6]),
	}
	var limits RoleLimits
	err := decode(row[5], &limits)
	r.Limits, r.Attributes = limits.Limits, limits.Attributes
	return r, err
}

// instantOf returns an instant, NULL for 0.
func instantOf(micros int64) datum.Value {
	if micros == 0 {
		return datum.Value{}
	}
	return datum.IntOf(datum.TimestampTZ, micros)
}

func microsOf(v datum.Value) int64 {
	if v.IsNull() {
		return 0
	}
	return v.Int()
}

func isTrue(v datum.Value) bool { return !v.IsNull() && v.Bool() }

// decode reads a JSON column; NULL leaves into as it is.
func decode(v datum.Value, into any) error {
	if v.IsNull() {
		return nil
	}
	if err := json.Unmarshal([]byte(v.Str()), into); err != nil {
		return problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	return nil
}
