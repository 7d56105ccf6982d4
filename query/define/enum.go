package define

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// CreateType runs CREATE TYPE.
func (e *Engine) CreateType(ctx context.Context, of call.Statement, once write.Once, st parse.CreateType) (result.Summary, error) {
	s := e.begin(of, once)
	namespace, name := cmp.Or(st.Type.Namespace, s.Namespace), st.Type.Name
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		other, _ := c.Types().UserType(namespace, name)
		enum, err := datum.NewEnum(namespace, name, st.Labels)
		switch err := cmp.Or(s.MayCreateIn(c, namespace), err, s.Writer.Require(ctx, feature.Transactions, "CREATE TYPE")); {
		case err != nil:
			return nil, err
		case namespace == catalog.SystemNamespace:
			return nil, problem.New(problem.Forbidden, "the schema %q belongs to the server", namespace)
		case c.Enum(namespace, name) != nil || other != nil || datum.IsBuiltinType(name):
			return nil, problem.New(problem.DuplicateObject, "type %q already exists", name).At(st.Type.Position)
		case len(st.Labels) == 0:
			return nil, problem.New(problem.Unsupported, "an enum needs at least one label")
		}
		return s.CreateEnum(ddl.Edit(c), enum).Result()
	})
}

// AlterType runs ALTER TYPE. A new label changes what columns accept, so the caller must own their tables.
func (e *Engine) AlterType(ctx context.Context, of call.Statement, once write.Once, st parse.AlterType) (result.Summary, error) {
	s := e.begin(of, once)
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		enum, err := s.enumToChange(c, st.Type)
		if err != nil || st.IfNotExists && slices.Contains(enum.Labels, st.Label) {
			return nil, err
		}
		for _, t := range c.Types().TablesWith(enum) {
			if t.Derived == nil && authorize.For(c, s.Caller).RequireOwner(t.Object()) != nil {
				return nil, problem.New(problem.Forbidden, "must be owner of all tables that use type %s", enum)
			}
		}
		if enum, err = withLabel(enum, st); err != nil {
			return nil, err
		}
		return ddl.Edit(c).PutEnum(enum, s.Now).Result()
	})
}

func withLabel(enum *datum.Enum, st parse.AlterType) (*datum.Enum, error) {
	if st.Neighbor == nil {
		return enum.WithLabel(st.Label, len(enum.Labels))
	}
	i := slices.Index(enum.Labels, *st.Neighbor)
	if i < 0 {
		return nil, problem.New(problem.InvalidValue, "%q is not an existing enum label", *st.Neighbor)
	}
	if st.After {
		i++
	}
	return enum.WithLabel(st.Label, i)
}

func (s *statement) dropType(c *catalog.Catalog, st parse.DropType) ([]mutation.Mutation, error) {
	enum, err := s.enumToChange(c, st.Type)
	if st.IfExists && problem.Is(err, problem.UnknownType) {
		return nil, nil
	}
	if enum != nil && s.ownsSchemaOf(c, enum) {
		err = nil
	}
	if err == nil {
		err = s.checkEnumUnused(c, enum, "")
	}
	if err != nil {
		return nil, err
	}
	return ddl.Edit(c).DropUsers(catalog.EnumUse(enum), st.Cascade).DropEnum(enum).Result()
}

// enumToChange resolves a name. It returns the enum together with an error if the caller may not alter it.
func (s *statement) enumToChange(c *catalog.Catalog, name *datum.Enum) (*datum.Enum, error) {
	k := authorize.For(c, s.Caller)
	if enum := k.ResolveEnum(s.Namespace, name); enum != nil {
		return enum, k.RequireEnumOwner(enum)
	}
	if err := s.MayCreateIn(c, cmp.Or(name.Namespace, s.Namespace)); err != nil {
		return nil, err
	}
	return nil, problem.New(problem.UnknownType, "type %q does not exist", name).At(name.Position)
}

func (s *statement) ownsSchemaOf(c *catalog.Catalog, enum *datum.Enum) bool {
	return authorize.For(c, s.Caller).RequireOwner(rights.Object{Schema: enum.Namespace}) == nil
}

// checkEnumUnused returns an error if a table or view outside the schema except uses an enum.
func (s *statement) checkEnumUnused(c *catalog.Catalog, enum *datum.Enum, except string) (err error) {
	uses := func(namespace, name string) {
		user := "another object"
		if authorize.For(c, s.Caller).SeesName(namespace, name) {
			user = namespace + "." + name
		}
		if namespace != except && err == nil {
			err = problem.New(problem.DependentObjects, "%s uses type %s", user, enum).
				WithHint("drop the columns and views that use it first; CASCADE does not drop them")
		}
	}
	for _, t := range c.Types().TablesWith(enum) {
		uses(t.Namespace, t.Name)
	}
	for _, r := range c.Types().RelationsOfType(enum.Namespace, enum.Name) {
		uses(r.Namespace, r.Name)
	}
	for _, v := range c.StoredQueries() {
		for _, use := range parse.TypeUses(v.Query) {
			if c.Enum(cmp.Or(use.Name.Namespace, v.Home), use.Name.Name) == enum {
				uses(v.Namespace, v.Name)
			}
		}
	}
	return err
}
