package define

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// DefaultPrivileges runs ALTER DEFAULT PRIVILEGES.
func (e *Engine) DefaultPrivileges(ctx context.Context, of call.Statement, once write.Once, st parse.DefaultPrivileges) (result.Summary, error) {
	s := &statement{e, of, once}
	if err := s.Writer.Require(ctx, feature.Safeguards, "ALTER DEFAULT PRIVILEGES"); err != nil {
		return result.Summary{}, err
	}
	return s.edit(ctx, func(d *ddl.Editor) error {
		objects, err := s.futureObjects(d.Catalog, st)
		if err != nil {
			return err
		}
		for _, on := range objects {
			for _, role := range distinct(s.roles(st.Action.Roles)) {
				if st.Action.Revoke {
					d.Revoke(role, on, s.withStreaming(st.Action.Access), s.Caller.Name)
				} else {
					d.Grant(role, on, st.Action.Access, s.Caller.Name, s.Now)
				}
			}
		}
		return nil
	})
}

func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// futureObjects returns the objects whose default privileges st changes, if the caller may do that.
func (s *statement) futureObjects(c *catalog.Catalog, st parse.DefaultPrivileges) (objects []rights.Object, _ error) {
	kind, creators, schemas := rights.FutureTables, distinct(s.roles(st.Creators)), distinct(st.Schemas)
	if st.Action.Sequences {
		kind = rights.FutureSequences
	}
	if len(creators) == 0 {
		owner, err := s.owner()
		if err != nil {
			return nil, err
		}
		creators = []string{owner}
	}
	if len(schemas) == 0 {
		schemas = []string{""}
	}
	for _, schema := range schemas {
		for _, creator := range creators {
			if err := cmp.Or(s.mayAlterDefaults(c, schema), s.mayActFor(c, creator)); err != nil {
				return nil, err
			}
			objects = append(objects, rights.Future(kind, creator, schema))
		}
	}
	return objects, nil
}

// mayAlterDefaults checks the default privileges of a schema, or of all schemas if it is empty.
func (s *statement) mayAlterDefaults(c *catalog.Catalog, schema string) error {
	switch scope := s.Caller.Login.Scope; {
	case !s.Caller.May(identity.Create), !scope.Covers(schema), scope != nil && scope.Access != 0 && scope.Access&identity.Own == 0:
		return problem.New(problem.Forbidden, "permission denied to change default privileges").
			WithHint("%s needs CREATE on a schema; a limited token must allow CREATE and OWNER in the affected schemas", s.Caller.Describe())
	case schema == "":
		return nil
	case !takesDefaults(schema):
		return problem.New(problem.Unsupported, "schema %s has no default privileges", schema).
			WithHint("they do not apply to system tables, temporary objects or topics; GRANT ... ON SCHEMA kafka covers future topics")
	}
	return c.CheckNamespace(schema)
}

func (s *statement) mayActFor(c *catalog.Catalog, creator string) error {
	err := s.mayOwn(c, creator)
	if problem.Is(err, problem.Forbidden) {
		return problem.As(err).WithHint("FOR ROLE names the role that will create the objects, which must be one of your roles")
	}
	return err
}

// takesDefaults reports whether default privileges apply in a schema. Topics are excluded because a
// grant on a dead-letter topic shows records that were meant for another role's table.
func takesDefaults(schema string) bool {
	return schema != catalog.SystemNamespace && schema != catalog.TopicNamespace && !identity.IsTemporary(schema)
}

// defaultGrants returns the mutations that grant the default privileges of owner on a new object.
// A new sequence must already be in c.
func (s *statement) defaultGrants(c *catalog.Catalog, o rights.Object, owner string) ([]mutation.Mutation, error) {
	if o == (rights.Object{Schema: o.Schema}) || !takesDefaults(o.Schema) {
		return nil, nil
	}
	kind := rights.FutureTables
	if c.Sequence(o.Schema, o.View) != nil {
		kind = rights.FutureSequences
	}
	applies := func(g *rights.Grant) bool {
		return g.Table == kind && g.Creator() == owner && g.Role != owner && (g.Schema == "" || g.Schema == o.Schema)
	}
	granted := map[string]identity.Access{}
	for _, g := range c.Rights().Defaults(applies) {
		granted[g.Role] |= g.Access
	}
	d := ddl.Edit(c)
	for _, role := range slices.Sorted(maps.Keys(granted)) {
		d.Grant(role, o, granted[role], owner, s.Now)
	}
	return d.Result()
}

// addSequence creates a sequence that belongs to a table, with the default privileges of the table's
// owner.
func (s *statement) addSequence(d *ddl.Editor, q catalog.Sequence) error {
	owner, err := s.owner()
	if t := d.Catalog.TableByID(q.Table); t != nil {
		owner, err = d.Catalog.OwnerOf(t.Object()), nil
	}
	if err := cmp.Or(err, d.PutSequence(q)); err != nil {
		return err
	}
	return d.Add(s.defaultGrants(d.Catalog, q.Object(), owner)).Apply()
}
