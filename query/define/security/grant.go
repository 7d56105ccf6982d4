package security

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// Grant runs GRANT and REVOKE of privileges. Owners and administrators may.
func (s *Definer) Grant(ctx context.Context, st parse.Grant) (result.Summary, error) {
	if !st.Revoke && st.Access&identity.History != 0 {
		if err := s.Writer.Require(ctx, feature.Safeguards, "the privilege HISTORY"); err != nil {
			return result.Summary{}, err
		}
	}
	if !st.Revoke && slices.Contains(st.Schemas, catalog.TopicNamespace) { // there may be no topic yet
		if err := s.CreateTopicSchema(ctx); err != nil {
			return result.Summary{}, err
		}
	}
	var objects []rights.Object
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) (_ []mutation.Mutation, err error) {
		if objects, err = s.grantable(c, st); err != nil {
			return nil, err
		}
		d := ddl.Edit(c)
		for _, on := range objects {
			for _, role := range st.Roles {
				if st.Revoke {
					d.Add(s.revoke(c, s.Role(role), on, st))
				} else {
					d.Add(s.grant(c, s.Role(role), on, st))
				}
				s.setUsage(d, s.Role(role), on.Schema, st)
			}
		}
		if st.Revoke {
			return withdrawal(d)
		}
		return d.Result()
	})
	if err == nil && st.Revoke {
		c := s.Catalog(s.Materializer)
		for _, on := range objects {
			for _, role := range st.Roles {
				kept := keptPrivileges(c, s.Role(role), on, st)
				if s.revokesUsage(st) && (len(kept) == 0 || c.Rights().LacksUsage(callerOf(s.Role(role)), on.Schema)) {
					kept = usageWarnings(c, s.Role(role), on.Schema)
				}
				sum.Warnings = append(sum.Warnings, kept...)
			}
		}
	}
	return sum, err
}

func callerOf(role string) *identity.Caller {
	if role == rights.Everybody {
		role = ""
	}
	return &identity.Caller{Name: role}
}

// keptPrivileges warns if a role can still read or write through live queries or Kafka what a
// REVOKE has just closed to its SQL statements.
func keptPrivileges(c *catalog.Catalog, role string, on rights.Object, st parse.Grant) (warnings []string) {
	caller := callerOf(role)
	var related identity.Access
	lost := st.Access &^ c.Rights().OnObject(caller, on)
	if lost&identity.Select != 0 {
		related |= identity.Subscribe | identity.Consume
	}
	if lost&identity.Write != 0 {
		related |= identity.Produce
	}
	if _, beyond := c.Rights().Streaming(caller, on); on.View == "" && beyond&related != 0 {
		kind, name := c.Describe(on)
		return []string{fmt.Sprintf("%s still has %s on %s %s, and needs no other privilege to use it", role, beyond&related, kind, name)}
	}
	for _, g := range c.Rights().Grants(role) {
		if st.InAll && on.Table == 0 && g.Schema == on.Schema && g.Table != 0 && g.Column == 0 && g.Access&identity.Own == 0 {
			warnings = append(warnings, keptPrivileges(c, role, g.On(), st)...)
		}
		if (st.InAll || st.Access&identity.Select != 0) && on == (rights.Object{Schema: g.Schema}) && g.Access&identity.Own != 0 {
			kind, name := c.Describe(g.On())
			warnings = append(warnings, fmt.Sprintf("%s owns %s %s, and keeps all privileges on it", role, kind, name))
		}
	}
	return warnings
}

// privilege is a set of rights on one object.
type privilege struct {
	on     rights.Object
	access identity.Access
}

// columnPrivileges looks up the columns of a statement in the table on. It also returns the union of
// their privileges.
func columnPrivileges(c *catalog.Catalog, on rights.Object, st parse.Grant) (all []privilege, union identity.Access, err error) {
	for _, column := range st.Columns {
		t := c.TableByID(on.Table)
		if t == nil {
			return nil, 0, problem.New(problem.Unsupported, "the columns of a view have no privileges of their own").At(column.Position).
				WithHint("create a view with these columns, and grant SELECT on it")
		}
		place, ok := t.Schema().Column(column.Name)
		if !ok {
			return nil, 0, call.UnknownColumn(t.Schema().Fields(), column.Name, column.Position)
		}
		on.Column = t.Schema().Columns[place].ID
		i := slices.IndexFunc(all, func(p privilege) bool { return p.on == on })
		if i < 0 {
			i, all = len(all), append(all, privilege{on: on})
		}
		all[i].access |= column.Access
		union |= column.Access
	}
	return all, union, nil
}

// grant gives rights to a role.
func (s *Definer) grant(c *catalog.Catalog, role string, on rights.Object, st parse.Grant) ([]mutation.Mutation, error) {
	privileges, union, err := columnPrivileges(c, on, st)
	if err != nil {
		return nil, err
	}
	if err := c.CheckRole(role); err != nil {
		return nil, err
	}
	marker := on
	marker.Column = rights.ColumnMarker
	d := ddl.Edit(c)
	for _, p := range append(privileges, privilege{marker, union}, privilege{on, st.Access}) {
		if p.access != 0 {
			d.Grant(role, p.on, p.access, s.Caller.Name, s.Now)
		}
	}
	return d.Result()
}

// grantable returns what the statement names, if the caller may grant rights on it.
func (s *Definer) grantable(c *catalog.Catalog, st parse.Grant) ([]rights.Object, error) {
	if st.Sequences {
		return s.grantableSequences(c, st)
	}
	if st.InAll && s.Translated && !slices.Contains(st.Schemas, catalog.SystemNamespace) {
		return s.existingTables(c, st)
	}
	var objects []rights.Object
	for _, name := range st.Schemas {
		if err := c.CheckNamespace(name); err != nil {
			return nil, err
		}
		objects = append(objects, rights.Object{Schema: name})
	}
	for _, name := range st.Tables {
		o, err := s.Object(c, name)
		if err != nil {
			return nil, call.At(err, name.Position)
		}
		objects = append(objects, o)
	}
	for i, o := range objects {
		if slices.Contains(objects[:i], o) {
			return nil, problem.New(problem.InvalidDefinition, "%s.%s is named twice", o.Schema, o.View)
		}
		if o.Schema == catalog.SystemNamespace {
			return nil, problem.New(problem.Unsupported, "nobody is granted rights on the tables of the server").WithHint("GRANT monitor TO ... lets a role read them")
		}
		if err := authorize.For(c, s.Caller).RequireOwner(o); err != nil {
			return nil, err
		}
	}
	return objects, nil
}

// relations returns the tables and views to which ON ALL TABLES can apply.
func relations(c *catalog.Catalog) (all []rights.Object) {
	for _, t := range c.Tables() {
		if t.Topic == nil || !t.Topic.Staging && c.Topics().SourceOfDeadLetters(t) == nil {
			all = append(all, t.Object())
		}
	}
	for _, v := range c.StoredViews() {
		all = append(all, v.Object())
	}
	return all
}

// existingTables is grantable for ON ALL TABLES in PostgreSQL's dialect. A REVOKE by the owner of
// the schema applies to the schema, so that it also removes a grant from Kalam's dialect.
func (s *Definer) existingTables(c *catalog.Catalog, st parse.Grant) (objects []rights.Object, _ error) {
	all := relations(c)
	for _, schema := range distinct(st.Schemas) {
		if err := c.CheckNamespace(schema); err != nil {
			return nil, err
		}
		if whole := (rights.Object{Schema: schema}); st.Revoke && authorize.For(c, s.Caller).RequireOwner(whole) == nil {
			objects = append(objects, whole)
			continue
		}
		for _, o := range all {
			if o.Schema != schema {
				continue
			}
			if authorize.For(c, s.Caller).RequireOwner(o) != nil { // its error would name a table that may be hidden
				return nil, problem.New(problem.Forbidden, "must be owner of schema %s or of all its tables and views", schema).
					WithHint("name the tables that you own")
			}
			objects = append(objects, o)
		}
	}
	return objects, nil
}

// revoke takes rights from a role. As in PostgreSQL, a right that is revoked on a table is revoked on
// its columns too, and ON ALL TABLES IN SCHEMA reaches the grants on single tables and views. Only
// REVOKE ALL removes the role's rights.ColumnMarker.
func (s *Definer) revoke(c *catalog.Catalog, role string, on rights.Object, st parse.Grant) ([]mutation.Mutation, error) {
	columns, union, err := columnPrivileges(c, on, st)
	if err != nil {
		return nil, err
	}
	if err := checkRevocable(c, role, on, st.Access, union); err != nil {
		return nil, err
	}
	if err := s.checkUsageRevocable(c, role, on, st); err != nil {
		return nil, err
	}
	st.Access = s.withStreaming(st.Access)
	d := ddl.Edit(c).Revoke(role, on, st.Access, s.Caller.Name)
	for _, g := range c.Rights().Grants(role) {
		within := g.Column != 0 && g.Table == on.Table
		if st.InAll && on == (rights.Object{Schema: on.Schema}) {
			within = g.On().Schema == on.Schema && g.On() != on && g.Access&identity.Own == 0 && c.Sequence(g.Schema, g.View) == nil
		}
		if !within || g.Column == rights.ColumnMarker && st.Access|identity.History != identity.OnTables&^identity.Own {
			continue
		}
		a := st.Access
		if i := slices.IndexFunc(columns, func(p privilege) bool { return p.on.Column == g.Column }); i >= 0 {
			a |= columns[i].access
		}
		d.Revoke(role, g.On(), a, s.Caller.Name)
	}
	return d.Result()
}

// withStreaming returns the privileges that a REVOKE of a removes. PostgreSQL's clients grant the
// streaming privileges with ALL but cannot list them, so they follow their SQL counterparts.
func (s *Definer) withStreaming(a identity.Access) identity.Access {
	if s.Translated && a&identity.Select != 0 {
		a |= identity.Subscribe | identity.Consume
	}
	if s.Translated && a&identity.Write != 0 {
		a |= identity.Produce
	}
	return a
}

// checkRevocable refuses to revoke rights on a table or on its columns that the role would keep
// as the owner of the schema, or through a grant on the schema or on the table. The statement would
// seem to have worked.
func checkRevocable(c *catalog.Catalog, role string, on rights.Object, onTable, onColumns identity.Access) error {
	schema := rights.Object{Schema: on.Schema}
	if g := c.Rights().GrantOf(role, schema); g != nil && on != schema && g.Access&identity.Own != 0 {
		return problem.New(problem.Unsupported, "%s is the owner of schema %s and has all privileges in it", role, on.Schema).
			WithHint("write ALTER SCHEMA %s OWNER TO ...", on.Schema)
	}
	if g := c.Rights().GrantOf(role, schema); g != nil && on != schema && g.Access&(onTable|onColumns) != 0 {
		return problem.New(problem.Unsupported, "%s has %s on the whole schema %s", role, g.Access&(onTable|onColumns), on.Schema).
			WithHint("write REVOKE ... ON SCHEMA %s FROM %s, and grant it on single tables", on.Schema, role)
	}
	if g := c.Rights().GrantOf(role, on); g != nil && g.Access&onColumns&^onTable != 0 {
		_, name := c.Describe(on)
		kept := g.Access & onColumns &^ onTable
		return problem.New(problem.Unsupported, "%s has %s on the whole table %s", role, kept, name).
			WithHint("write REVOKE %s ON %s FROM %s, and grant it on single columns", kept, name, role)
	}
	return nil
}

// GrantRole runs GRANT and REVOKE of roles.
func (s *Definer) GrantRole(ctx context.Context, st parse.GrantRole) (result.Summary, error) {
	if err := s.mayManage(s.Catalog(s.Materializer), "grant roles", append(s.Roles(st.Members), st.Roles...)...); err != nil {
		return result.Summary{}, err
	}
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		d := ddl.Edit(c)
		for _, role := range st.Roles {
			for _, member := range st.Members {
				if role == rights.Authenticated {
					d.Add(s.setGateway(ctx, c, s.Role(member), !st.Revoke))
				} else if st.Revoke {
					d.Roles().RemoveMember(role, s.Role(member))
				} else {
					d.Roles().AddMember(role, s.Role(member), s.Caller.Name, s.Now)
				}
			}
		}
		if st.Revoke {
			return withdrawal(d)
		}
		return d.Result()
	})
	if !st.Revoke && slices.Contains(st.Members, rights.Everybody) {
		sum.Warnings = []string{"everybody is now a member of " + strings.Join(st.Roles, ", ") + ", even without signing in"}
	} else if !st.Revoke && slices.Contains(st.Members, rights.Authenticated) && slices.Contains(st.Roles, rights.Impersonator) {
		sum.Warnings = []string{"everybody who signs in may now act for other users"}
	}
	return sum, err
}

// grantableSequences is grantable for sequences.
func (s *Definer) grantableSequences(c *catalog.Catalog, st parse.Grant) (objects []rights.Object, err error) {
	names := slices.Clone(st.Tables)
	for _, schema := range st.Schemas {
		if err := c.CheckNamespace(schema); err != nil {
			return nil, err
		}
		for _, q := range c.SequencesIn(schema) {
			name := parse.TableName{Namespace: schema, Name: q.Name}
			if _, err := s.OwnSequence(c, name); err != nil { // it would name a sequence that may be hidden
				return nil, problem.New(problem.Forbidden, "must be owner of schema %s or of all its sequences", schema)
			}
			names = append(names, name)
		}
	}
	for _, name := range names {
		q, err := s.OwnSequence(c, name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(objects, q.Object()) {
			objects = append(objects, q.Object())
		}
	}
	return objects, nil
}
