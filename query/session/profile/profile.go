// Package profile reads the default settings of roles and their privileges on the database.
package profile

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// Profile is the definition of a catalog.SettingsObject. That of rights.Everybody applies to all roles.
type Profile struct {
	// Settings has assignments of the form name=value. Those of InDatabase take precedence.
	Settings   []string  `json:"settings,omitempty"`
	InDatabase []string  `json:"in_database,omitempty"`
	Privileges Privilege `json:"privileges,omitempty"`
	// Rates applies to the users without their own. Only rights.Everybody has it.
	Rates rights.ByteRates `json:"rates,omitzero"`
}

// Privilege is a set of privileges on the database. The numbers are stored.
type Privilege uint8

// The privileges.
const (
	Create    Privilege = 1 << iota // schemas
	Temporary                       // objects, even without CREATE on a schema
	Connect                         // with PostgreSQL's protocol

	All = Create | Temporary | Connect
)

// Names returns the names of the privileges, as in GRANT.
func (p Privilege) Names() []string { return p.pick("CREATE", "TEMPORARY", "CONNECT") }

// Letters returns the privileges as in an aclitem.
func (p Privilege) Letters() string { return strings.Join(p.pick("C", "T", "c"), "") }

func (p Privilege) pick(names ...string) (picked []string) {
	for i, name := range names {
		if p&(1<<i) != 0 {
			picked = append(picked, name)
		}
	}
	return picked
}

// Initial returns the privileges of a role before any GRANT or REVOKE.
func Initial(role string) Privilege {
	if role == rights.Everybody {
		return Connect
	}
	return 0
}

// Of returns the profile of a role. Its lists must not be modified. One that does not decode allows nothing.
func Of(c *catalog.Catalog, role string) Profile {
	o := c.Objects().Find(catalog.SettingsObject, "", role)
	if o == nil {
		return Profile{Privileges: Initial(role)}
	}
	p, err := catalog.DefinitionOf[Profile](o)
	if err != nil {
		return Profile{}
	}
	return *p
}

// DefaultRates returns the byte rates of the users that have none of their own.
func DefaultRates(c *catalog.Catalog) rights.ByteRates { return Of(c, rights.Everybody).Rates }

// Allows reports whether a caller has one of some privileges. A restricted token can only connect.
func Allows(c *catalog.Catalog, caller *identity.Caller, wanted Privilege) bool {
	if caller.Login.Scope != nil {
		wanted &= Connect
	}
	if role := c.Rights().Role(caller.Name); caller.Admin || role != nil && role.Superuser {
		return wanted != 0
	}
	return slices.ContainsFunc(c.Rights().RolesOf(caller), func(role string) bool { return Of(c, role).Privileges&wanted != 0 })
}

// Defaults returns the assignments with which a connection of a caller starts. Later ones take precedence.
func Defaults(c *catalog.Catalog, caller *identity.Caller) []string {
	all, own := Of(c, rights.Everybody), Of(c, caller.Role())
	return slices.Concat(all.Settings, all.InDatabase, own.Settings, own.InDatabase)
}
