package pgcatalog

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/rights"
)

// inquiry answers a has_*_privilege function. a begins with the object. The result is nil for an unknown OID.
type inquiry func(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error)

// addInquiries declares the functions that ask for privileges, with every way to name a role and an object.
func (l library) addInquiries() {
	add := func(name, possible string, ask inquiry, columns ...string) {
		for _, role := range []string{"", "name, ", "oid, "} {
			for _, object := range []string{"text, ", "oid, "} {
				for _, column := range either(columns == nil, []string{""}, columns) {
					l.add(name+"("+role+object+column+"text) bool", ask.function(role != "", possible))
				}
			}
		}
	}
	add("has_table_privilege", onTables, askClass)
	add("has_sequence_privilege", onSequences, askClass)
	add("has_any_column_privilege", onColumns, askColumn)
	add("has_column_privilege", onColumns, askColumn, "text, ", "int2, ")
	add("has_schema_privilege", onSchemas, askSchema)
	add("has_database_privilege", onDatabases, askDatabase)
	add("has_type_privilege", "U", askPublic(regType))
	add("has_function_privilege", "X", askRoutine)
	add("pg_has_role", "U", askRole)
}

func (ask inquiry) function(hasRole bool, possible string) evaluator {
	return func(s *snapshot, a arguments) (any, error) {
		wanted, err := parsePrivileges(a.text(len(a)-1), possible)
		who := s.Caller
		if hasRole && err == nil {
			who, err = s.subject(a)
			a = a[1:]
		}
		if err != nil {
			return nil, err
		}
		return ask(s, who, wanted, a[:len(a)-1])
	}
}

// These stand for privileges in an inquiry.
const (
	truncation identity.Access = 1 << (31 - iota) // requires DELETE and access to all rows
	temporaryObjects
	membership // regardless of NOINHERIT
)

func parsePrivileges(list, possible string) (wanted identity.Access, _ error) {
	synonyms := map[string]string{"TEMP": "TEMPORARY", "MEMBER": "USAGE"}
	special := map[string]identity.Access{"TRUNCATE": truncation, "MEMBER": membership}
	for item := range strings.SplitSeq(list, ",") {
		name, option, _ := strings.Cut(strings.ToUpper(strings.TrimSpace(item)), " WITH ")
		i := strings.IndexFunc(possible, func(r rune) bool { return privileges[r].name == cmp.Or(synonyms[name], name) })
		if i < 0 || !slices.Contains([]string{"", "GRANT OPTION", "ADMIN OPTION"}, option) {
			return 0, problem.New(problem.InvalidValue, "unrecognized privilege type: %q", strings.TrimSpace(item)).WithState("22023")
		}
		wanted |= either(option == "", cmp.Or(special[name], privileges[rune(possible[i])].access), identity.Own)
	}
	return wanted, nil
}

// roleArgument returns "" for an unknown OID.
func (s *snapshot) roleArgument(a arguments) (string, error) {
	if a.isNumber(0) {
		return either(a.oid(0) == 0, rights.Everybody, s.knownRoles()[a.oid(0)]), nil
	}
	name := a.text(0)
	known := s.knownRoles()[RoleOID(name)] == name || s.showsRole(name) && s.Catalog.Rights().Exists(name)
	return name, when(!known, undefined("role", name))
}

// subject returns the role about which the first argument asks.
func (s *snapshot) subject(a arguments) (identity.Caller, error) {
	name, err := s.roleArgument(a)
	if err != nil || name == s.Caller.Name {
		return s.Caller, err
	}
	if name != rights.Root && !s.showsRole(name) {
		return s.Caller, problem.New(problem.Forbidden, "permission denied to examine the privileges of role %q", name)
	}
	role := s.Catalog.Rights().Role(name)
	who := identity.Caller{Name: either(name == rights.Everybody, "", name), Admin: role != nil && role.Superuser}
	who.AllRows = s.Catalog.Rights().BypassesPolicies(&who)
	return who, nil
}

// allows reports whether a role has one of the wanted privileges.
func (s *snapshot) allows(who identity.Caller, wanted identity.Access, c *class) bool {
	who.Resolved = true // as in PostgreSQL, USAGE is a separate question
	switch {
	case c.table != nil:
		return authorize.For(s.Catalog, who).Require(wanted, c.table) == nil
	case c.query != nil:
		return authorize.For(s.Catalog, who).RequireOnView(wanted, c.query) == nil
	case c.sequence != nil:
		_, err := authorize.For(s.Catalog, who).SequenceFor(wanted, c.namespace, c.name)
		return err == nil
	case c.index != nil:
		return s.allows(who, identity.Own, c.index.of)
	}
	return wanted&identity.Select != 0
}

func askClass(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error) {
	c, err := s.classArgument(a)
	if c == nil {
		return nil, err
	}
	if wanted&truncation != 0 && (c.table == nil || authorize.For(s.Catalog, who).ShowsAllRows(c.table)) {
		wanted |= identity.Delete
	}
	wanted &^= truncation
	return wanted != 0 && s.allows(who, wanted, c), nil
}

// askColumn asks about the column in the second argument, or about any column.
func askColumn(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error) {
	c, err := s.classArgument(a)
	if c == nil {
		return nil, err
	}
	columns := s.columnsOf(c)
	if len(a) > 1 && a.isNumber(1) {
		columns = slices.DeleteFunc(columns, func(o Column) bool { return int64(o.Number) != number(a.text(1)) })
	} else if len(a) > 1 {
		columns = make([]Column, 1)
		columns[0], err = s.columnNamed(c, a.text(1))
	}
	if whole := s.allows(who, wanted, c); whole || c.table == nil || len(columns) == 0 || err != nil {
		return when[any](len(columns) > 0, whole), err
	}
	who.Resolved = true
	granted := authorize.For(s.Catalog, who).ColumnRights(c.table)
	return granted != nil && slices.ContainsFunc(columns, func(o Column) bool { return granted.Has(wanted, c.stored(o)) }), nil
}

func askSchema(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error) {
	namespace := s.Namespace(a.text(0))
	if a.isNumber(0) {
		namespace = s.namespaceOf(a.oid(0))
	}
	r := s.Catalog.Rights()
	if !s.knows(namespace) && !r.LacksUsage(&s.Caller, namespace) && !r.GrantsUsage(&s.Caller, namespace) {
		return nil, when(!a.isNumber(0), missingSchema(a.text(0)))
	}
	usage, theirs := privileges['U'].access, &View{Catalog: s.Catalog, Caller: who}
	usable := !r.LacksUsage(&who, namespace) && (theirs.knows(namespace) || r.GrantsUsage(&who, namespace))
	who.Resolved = true
	return wanted&usage != 0 && usable || authorize.For(s.Catalog, who).RequireOnSchema(wanted&^usage, namespace) == nil, nil
}

// isDatabase reports whether the first argument names the database. A wrong name is an error.
func isDatabase(a arguments) (bool, error) {
	if a.isNumber(0) || a.text(0) == Database {
		return !a.isNumber(0) || a.oid(0) == databaseOID, nil
	}
	return false, problem.New(problem.UnknownNamespace, "database %q does not exist", a.text(0)).WithState("3D000")
}

// askPublic asks about a kind of object that everybody may use.
func askPublic(kind registered) inquiry {
	return func(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error) {
		oid, err := kind.input(s, a.text(0))
		return when[any](kind.name(s, oid) != "", who.Admin || wanted != identity.Own), err
	}
}

func askRole(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error) {
	role, err := s.roleArgument(a)
	return who.Admin || wanted != identity.Own && s.hasRole(who, role) || wanted&membership != 0 && s.Catalog.Rights().IsWithin(who.Name, role), err
}
