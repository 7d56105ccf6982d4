package rights

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
)

// The predefined roles of PostgreSQL that have an effect. Naming any of StandardRoles in the catalog
// requires feature.Conversions.
const (
	ReadAllData   = "pg_read_all_data"  // members have SELECT and USAGE on all schemas
	WriteAllData  = "pg_write_all_data" // members have INSERT, UPDATE, DELETE and USAGE on all schemas
	ReadAllStats  = "pg_read_all_stats" // members have the privileges of Monitor
	SignalBackend = "pg_signal_backend" // members interrupt the sessions of users who are no administrators
	pgMonitor     = "pg_monitor"        // it is a member of monitorGroups
)

var (
	monitorGroups = []string{"pg_read_all_settings", ReadAllStats, "pg_stat_scan_tables"}
	standardRoles = append([]string{
		ReadAllData, WriteAllData, SignalBackend, pgMonitor,
		"pg_checkpoint", "pg_execute_server_program", "pg_read_server_files", "pg_write_server_files",
	}, monitorGroups...)
)

// IsStandard reports whether a name stands for a predefined role of PostgreSQL. Earlier releases let
// users create roles with these names, and such a role remains an ordinary one.
func (r *Rights) IsStandard(name string) bool {
	return slices.Contains(standardRoles, name) && r.Role(name) == nil
}

// StandardRoles returns the names for which IsStandard is true.
func (r *Rights) StandardRoles() []string {
	return slices.DeleteFunc(slices.Clone(standardRoles), func(name string) bool { return !r.IsStandard(name) })
}

// HasStandard reports whether a caller acts through a predefined role of PostgreSQL.
func (r *Rights) HasStandard(c *identity.Caller, role string) bool {
	return r.IsStandard(role) && r.IsMember(c, role)
}

// Mentions reports whether a membership, a privilege, a policy or a token names a role.
func (r *Rights) Mentions(role string) bool {
	return len(r.Members(role))+len(r.Groups(role))+len(r.Grants(role))+len(r.UsageBy(role))+len(r.DefaultsNaming(role))+
		len(r.PoliciesTo(role))+len(r.ACLsOf(role))+len(r.TokensOf(role)) > 0
}

// impliedGroups returns the groups that a role has without a grant.
func (r *Rights) impliedGroups(role string) []string {
	if role != pgMonitor || !r.IsStandard(role) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(monitorGroups), func(name string) bool { return !r.IsStandard(name) })
}

// implied returns the privileges that a role has without a grant.
func (r *Rights) implied(role string) identity.Access {
	switch {
	case role == Monitor, role == ReadAllStats && r.IsStandard(role):
		return identity.Monitor
	case role == Impersonator:
		return identity.Impersonate
	case role == ReadAllData && r.IsStandard(role):
		return identity.Select
	case role == WriteAllData && r.IsStandard(role):
		return identity.Write
	}
	return 0
}

// IsPowerful reports whether a role has privileges without a grant.
func (r *Rights) IsPowerful(role string) bool {
	return r.implied(role) != 0 || r.IsStandard(role)
}
