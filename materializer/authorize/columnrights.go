package authorize

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// ColumnRights describes the privileges of a caller on each column of a table. A nil *ColumnRights
// represents a caller whose table-level privileges have already been checked, and its methods allow
// everything. It is immutable.
type ColumnRights struct {
	table   *catalog.Table
	who     string
	whole   identity.Access            // on the table
	some    identity.Access            // on the table or on at least one column
	granted map[uint32]identity.Access // by column ID
}

// ColumnRights returns the column privileges of a caller, or nil if it has none on t or needs none.
func (k *Checker) ColumnRights(t *catalog.Table) *ColumnRights {
	granted, _ := k.catalog.Rights().OnColumns(&k.caller, t.Namespace, t.ID)
	if len(granted) == 0 || isSuspended(k.catalog, t) {
		return nil
	}
	r := k.columnRights(t, granted)
	if r.whole&rights.ColumnPrivileges == rights.ColumnPrivileges || r.some == 0 {
		return nil
	}
	return r
}

func (k *Checker) columnRights(t *catalog.Table, granted map[uint32]identity.Access) *ColumnRights {
	r := &ColumnRights{table: t, who: k.caller.Describe(), whole: k.on(t.Namespace, t.ID), granted: granted}
	r.some = r.whole
	for _, column := range t.Schema().Columns {
		r.some |= granted[column.ID]
	}
	return r
}

// RequireSome is like RequireEach, but each privilege in a may be held on the table or on any of
// its columns. The calling code must then use the result to check every column that it reads or
// writes.
func (k *Checker) RequireSome(a identity.Access, t *catalog.Table) (*ColumnRights, error) {
	r := k.ColumnRights(t)
	if r == nil || a == 0 {
		return nil, k.RequireEach(a, t)
	}
	if missing := a &^ r.some; missing != 0 {
		return nil, k.RequireEach(missing, t)
	}
	return r, nil
}

// StreamedColumns returns the columns that SUBSCRIBE and CONSUME show to a caller, or nil for all.
// The columns are restricted if the caller was granted SELECT on individual columns.
func (k *Checker) StreamedColumns(t *catalog.Table) *ColumnRights {
	k = k.unscoped() // a token limited to SUBSCRIBE shows what its user may read
	granted, marked := k.catalog.Rights().OnColumns(&k.caller, t.Namespace, t.ID)
	if marked&identity.Select == 0 || k.on(t.Namespace, t.ID)&identity.Select != 0 {
		return nil
	}
	return k.columnRights(t, granted)
}

// RequireProduce is like RequireSome for a Kafka producer. PRODUCE substitutes for the privileges
// in a, unless the caller was granted INSERT or UPDATE on individual columns.
func (k *Checker) RequireProduce(a identity.Access, t *catalog.Table) (*ColumnRights, error) {
	if k.Require(identity.Produce, t) == nil {
		k = k.unscoped() // a token limited to PRODUCE writes what its user may write
		_, marked := k.catalog.Rights().OnColumns(&k.caller, t.Namespace, t.ID)
		if marked&identity.Write&^k.on(t.Namespace, t.ID) == 0 {
			return nil, nil //nolint:nilnil // nil allows all columns
		}
	}
	return k.RequireSome(a, t)
}

// HasAll reports whether the caller has the privilege a on the whole table.
func (r *ColumnRights) HasAll(a identity.Access) bool { return r == nil || r.whole&a != 0 }

// Has reports whether the caller has one of the privileges in a on a column. The hidden column of a
// user table may be read and inserted together with any other column.
func (r *ColumnRights) Has(a identity.Access, c *row.Column) bool {
	return r.HasAll(a) || r.granted[c.ID]&a != 0 || c.Hidden && c.Name != catalog.ErrorColumn && r.some&a&^identity.Update != 0
}

// Require is like Has, but returns a *problem.Error for the client.
func (r *ColumnRights) Require(a identity.Access, c *row.Column) error {
	if r.Has(a, c) {
		return nil
	}
	table := r.table.QualifiedName()
	return problem.New(problem.Forbidden, "permission denied for column %q of table %s", c.Name, table).
		WithHint("%s needs %s on it: GRANT %s (%s) ON %s TO ...", r.who, a, a, sqlquote.IfNeeded(c.Name), grantTarget(table)).Because(ErrDenied)
}

// RequireNamed returns an error unless the caller has the privilege a on at least one column, and
// on every column of s that matches one of the names, ignoring case. Other names are ignored.
func (r *ColumnRights) RequireNamed(a identity.Access, s *row.Schema, names []string) error {
	if r.HasAll(a) {
		return nil
	}
	for i := range s.Columns {
		c := &s.Columns[i]
		if !r.Has(a, c) && slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, c.Name) }) {
			return r.Require(a, c)
		}
	}
	if r.some&a == 0 {
		table := r.table.QualifiedName()
		return problem.New(problem.Forbidden, "permission denied for table %s", table).
			WithHint("%s needs %s on it or on some of its columns: GRANT %s ON %s TO ...", r.who, a, a, grantTarget(table)).Because(ErrDenied)
	}
	return nil
}

// Readable returns the sorted IDs of the columns on which SELECT was granted.
func (r *ColumnRights) Readable() []uint32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.granted)), func(id uint32) bool { return r.granted[id]&identity.Select == 0 })
}

// Describe returns the privileges that the caller has only on some columns, in the syntax of GRANT:
// "SELECT (id, name)".
func (r *ColumnRights) Describe() (privileges []string) {
	for _, a := range []identity.Access{identity.Select, identity.Insert, identity.Update} {
		if r.HasAll(a) || r.some&a == 0 {
			continue
		}
		var names []string
		for _, c := range r.table.Schema().Columns {
			if r.granted[c.ID]&a != 0 {
				names = append(names, c.Name)
			}
		}
		privileges = append(privileges, a.String()+" ("+strings.Join(names, ", ")+")")
	}
	return privileges
}

// CheckColumnLimits rejects the mutations of a REVOKE or DROP ROLE if they would expose more
// columns. This happens to a role that loses the column privileges that restrict SUBSCRIBE, CONSUME
// or PRODUCE, but keeps one of these three.
func CheckColumnLimits(c *catalog.Catalog, withdrawal []mutation.Mutation) error {
	tables := c.Rights().MarkedTables()
	if len(tables) == 0 {
		return nil
	}
	after := c
	for i := range withdrawal {
		// A grant that is only reduced is treated as removed. A reduction never ends a restriction,
		// and a statement that does end one leaves no table privileges in the grants that it
		// changes.
		if m := &withdrawal[i]; catalog.IsRightsTable(m.Partition.Table) {
			var err error
			if after, err = catalogstore.UndoRights(after, row.Change{Partition: m.Partition, Key: m.Key}); err != nil {
				return err
			}
		}
	}
	for _, on := range tables {
		if who, opened := openedColumns(c.Rights(), after.Rights(), on); opened != 0 {
			return problem.New(problem.DependentObjects, "%s would get all columns of %s through %s", who, c.NameOf(on), opened).
				WithHint("column privileges limit %s only while they last: revoke it first, or grant the table or some of its columns to its holder", opened)
		}
	}
	return nil
}

// openedColumns finds a role whose privileges on a table are restricted to columns before a
// revocation, but not after it.
func openedColumns(before, after *rights.Rights, on rights.Object) (who string, opened identity.Access) {
	names := []string{rights.Anonymous, rights.Authenticated}
	for _, r := range before.Roles() {
		if !r.CanLogin || after.Exists(r.Name) { // a token may still name a dropped group
			names = append(names, r.Name)
		}
	}
	var freed identity.Access // in any group
	holders := make(map[identity.Access]string)
	for _, name := range names {
		caller := &identity.Caller{Name: name}
		was, _ := before.Streaming(caller, on)
		is, beyond := after.Streaming(caller, on)
		if was&beyond != 0 {
			return name, was & beyond
		}
		if r := before.Role(name); r != nil && !r.CanLogin {
			freed, holders[beyond] = freed|was&^is, name
		}
	}
	for beyond, name := range holders { // a token may name any two groups
		if freed&beyond != 0 {
			return "a token with several roles, one of them " + name + ",", freed & beyond
		}
	}
	return "", 0
}

// ReadableColumns is like ColumnRights for a caller whose SELECT privilege has not been checked.
func (k *Checker) ReadableColumns(t *catalog.Table) *ColumnRights {
	r := k.ColumnRights(t)
	if r == nil && k.Require(identity.Select, t) != nil {
		return k.columnRights(t, nil)
	}
	return r
}
