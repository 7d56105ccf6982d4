package security

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
)

// DefaultPrivileges runs ALTER DEFAULT PRIVILEGES.
func (s *Definer) DefaultPrivileges(ctx context.Context, st parse.DefaultPrivileges) (result.Summary, error) {
	if err := s.Writer.Require(ctx, feature.Safeguards, "ALTER DEFAULT PRIVILEGES"); err != nil {
		return result.Summary{}, err
	}
	return s.Edit(ctx, func(d *ddl.Editor) error {
		objects, err := s.futureObjects(d.Catalog, st)
		if err != nil || st.Routines && !s.Writer.Has(feature.Routines) { // earlier versions ignore these
			return err
		}
		for _, on := range objects {
			for _, role := range distinct(s.Roles(st.Action.Roles)) {
				if st.Action.Revoke != rights.NewGrant(role, on, 0, "", 0).Withholds() {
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
func (s *Definer) futureObjects(c *catalog.Catalog, st parse.DefaultPrivileges) (objects []rights.Object, _ error) {
	kind, creators, schemas := rights.FutureTables, distinct(s.Roles(st.Creators)), distinct(st.Schemas)
	if st.Action.Sequences {
		kind = rights.FutureSequences
	} else if st.Routines {
		kind = rights.FutureRoutines
	}
	if len(creators) == 0 {
		owner, err := s.Owner()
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
func (s *Definer) mayAlterDefaults(c *catalog.Catalog, schema string) error {
	switch scope := s.Caller.Login.Scope; {
	case !s.Caller.May(identity.Create), !scope.Covers(schema), scope != nil && scope.Access != 0 && scope.Access&identity.Own == 0:
		return problem.New(problem.Forbidden, "permission denied to change default privileges").
			WithHint("%s needs CREATE on a schema; a limited token must allow CREATE and OWNER in the affected schemas", s.Caller.Describe())
	case schema == "":
		return nil
	case !proposal.TakesDefaults(schema):
		return problem.New(problem.Unsupported, "schema %s has no default privileges", schema).
			WithHint("they do not apply to system tables, temporary objects or topics; GRANT ... ON SCHEMA kafka covers future topics")
	}
	return c.CheckNamespace(schema)
}

func (s *Definer) mayActFor(c *catalog.Catalog, creator string) error {
	err := s.MayOwn(c, creator)
	if problem.Is(err, problem.Forbidden) {
		return problem.As(err).WithHint("FOR ROLE names the role that will create the objects, which must be one of your roles")
	}
	return err
}
