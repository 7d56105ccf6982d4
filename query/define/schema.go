package define

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/session/profile"
	"kalamlog.dev/kalam/query/write"
)

// CreateSchema runs CREATE SCHEMA.
func (e *Engine) CreateSchema(ctx context.Context, of call.Statement, once write.Once, st parse.CreateSchema) (result.Summary, error) {
	s := e.begin(of, once)
	owner := s.Role(st.Owner)
	st.Name = cmp.Or(st.Name, owner)
	if err := s.mayCreateSchema(st.Name); err != nil {
		return result.Summary{}, err
	}
	group, err := s.groupOfSchema(ctx, st.Options)
	if err != nil {
		return result.Summary{}, err
	}
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if st.IfNotExists && c.HasNamespace(st.Name) || s.isPublic(st.Name) && len(slices.Collect(c.TablesIn(st.Name))) == 0 {
			return nil, nil
		}
		if strings.EqualFold(st.Name, "information_schema") {
			return nil, problem.New(problem.DuplicateNamespace, "schema %q already exists", st.Name)
		}
		if identity.IsTemporary(st.Name) {
			return nil, problem.New(problem.InvalidDefinition, "schema name %q is reserved for temporary objects", st.Name)
		}
		edit := ddl.Edit(c).CreateNamespace(st.Name, s.Now)
		if group != 0 {
			edit.PlaceNamespace(st.Name, group, s.Now)
		}
		all, err := edit.Result()
		if err != nil {
			return nil, err
		}
		if owner != "" {
			return ddl.Edit(c).Add(all, s.MayOwn(c, owner)).SetOwner(rights.Object{Schema: st.Name}, owner, s.Caller.Name, s.Now).Result()
		}
		return s.OwnedByCaller(c, rights.Object{Schema: st.Name}, all)
	})
}

// groupOfSchema returns the Raft group in the options of CREATE SCHEMA, or 0.
func (s *statement) groupOfSchema(ctx context.Context, options []parse.Option) (log.GroupID, error) {
	if len(options) == 0 {
		return 0, nil
	}
	if len(options) > 1 || options[0].Name != "group" {
		return 0, problem.New(problem.InvalidDefinition, `a schema has only the option "group"`)
	}
	g, err := option.CountUpTo(options[0], log.MaxGroups)
	if err != nil {
		return 0, err
	}
	return log.GroupID(g), s.Writer.Require(ctx, feature.Growth, "the Raft group of a schema")
}

// mayCreateSchema leaves to administrators the names that would capture the objects of others.
func (s *statement) mayCreateSchema(name string) error {
	c := s.Catalog(s.Materializer)
	special := name == "public" || name == catalog.TopicNamespace || strings.HasPrefix(name, "pg_") || strings.HasPrefix(name, "_")
	if !special && profile.Allows(c, &s.Caller, profile.Create) {
		return nil
	}
	return s.RequireAdmin("create schemas")
}

// isPublic reports whether a statement names PostgreSQL's schema public. Tools drop and create it to
// reset a database.
func (s *statement) isPublic(name string) bool {
	return s.Translated && name == catalog.DefaultNamespace
}

func (s *statement) dropSchema(c *catalog.Catalog, st parse.DropSchema) ([]mutation.Mutation, error) {
	if st.IfExists && !c.HasNamespace(st.Name) {
		return nil, nil
	}
	if err := authorize.For(c, s.Caller).RequireOwner(rights.Object{Schema: st.Name}); err != nil {
		return nil, err
	}
	d := ddl.Edit(c)
	if st.Cascade {
		if err := s.cascadeToPolicies(d, policy.Dependents(c, tablesOfSchema(c, st.Name)...)); err != nil {
			return nil, err
		}
		c = d.Catalog
	}
	if err := checkPoliciesOn(c, st.Name); err != nil {
		return nil, err
	}
	for _, o := range c.Types().UserTypes() {
		if o.Namespace != st.Name {
			continue
		}
		if err := s.CheckTypeUnused(c, o, st.Name); err != nil {
			return nil, err
		}
	}
	for _, enum := range c.Types().EnumsIn(st.Name) {
		if err := s.checkEnumUnused(c, enum, st.Name); err != nil {
			return nil, err
		}
	}
	if s.isPublic(st.Name) {
		return d.ClearNamespace(st.Name, st.Cascade).Result()
	}
	return d.DropNamespace(st.Name, st.Cascade).Result()
}

// checkPoliciesOn returns an error if policies in other schemas read tables of one that is dropped.
func checkPoliciesOn(c *catalog.Catalog, schema string) error {
	dropped := tablesOfSchema(c, schema)
	for _, id := range dropped {
		if err := policy.CheckTable(c, c.TableByID(id), dropped...); err != nil {
			return err
		}
	}
	return nil
}

func tablesOfSchema(c *catalog.Catalog, schema string) (all []log.TableID) {
	for _, t := range c.AllTables() {
		if t.Namespace == schema {
			all = append(all, t.ID)
		}
	}
	return all
}
