package define

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// SetOwner runs ALTER ... OWNER TO. As in PostgreSQL, an owner gives away only to a role that he is
// a member of; administrators give to any.
func (e *Engine) SetOwner(ctx context.Context, of call.Statement, once write.Once, st parse.SetOwner) (result.Summary, error) {
	s := e.begin(of, once)
	owner := s.Role(st.Owner)
	if st.Type != nil {
		return s.setEnumOwner(ctx, st, owner)
	}
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		on, err := s.ownedObject(c, st)
		if st.IfExists && proposal.IsUnknownTable(err) {
			return nil, nil
		}
		if err != nil {
			return nil, call.At(err, st.Table.Position)
		}
		if err := s.MayOwn(c, owner); err != nil {
			return nil, err
		}
		if q := c.Sequence(on.Schema, on.View); q != nil && q.Table != 0 {
			if c.OwnerOf(on) != owner {
				err = problem.New(problem.Unsupported, "sequence %s has the owner of its table", q.QualifiedName())
			}
			return nil, err
		}
		d := ddl.Edit(c).SetOwner(on, owner, s.Caller.Name, s.Now)
		if t := c.TableByID(on.Table); on.Table != 0 && t != nil {
			if t.Derived != nil && !s.Caller.Admin { // the owner determines what it reads, and sees its errors
				return nil, problem.New(problem.Forbidden, "only administrators can change the owner of a %s", t.Noun())
			}
			if slices.ContainsFunc(c.Objects().On(t.ID), func(o *catalog.Object) bool { return o.Kind == catalog.TriggerObject }) {
				if err := s.MayRunAs(c, owner); err != nil {
					return nil, err
				}
			}
			return d.Add(s.topicNames().MarkAltered(c, t)).Add(s.topicNames().MoveDeadLetters(c, t, owner)).Result()
		}
		if v := c.StoredView(on.Schema, on.View); v != nil {
			if err := s.MayReadAs(c, owner); err != nil {
				return nil, err
			}
			next := *v
			next.Owner = owner
			d.CreateView(&next, true, v.Created)
		}
		return d.Result()
	})
}

// setEnumOwner runs ALTER TYPE ... OWNER TO. All roles with CREATE on its schema share an enum without an
// owner, so only the owner of the schema can assign it to one of them.
func (s *statement) setEnumOwner(ctx context.Context, st parse.SetOwner, owner string) (result.Summary, error) {
	ignored := false
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		enum, err := s.enumToChange(c, st.Type)
		if err := cmp.Or(err, s.MayOwn(c, owner)); err != nil {
			return nil, err
		}
		if ignored = !s.RecordsOwnerOf(enum) || c.Types().EnumOwner(enum) == nil && !s.ownsSchemaOf(c, enum); ignored {
			return nil, nil
		}
		return ddl.Edit(c).SetEnumOwner(enum, owner, s.Now).Result()
	})
	if ignored {
		sum.Warnings = append(sum.Warnings, "OWNER TO has no effect: the type has no owner, and changing it needs the CREATE privilege on its schema")
	}
	return sum, err
}

// ownedObject finds what the statement is about, if it belongs to the caller.
func (s *statement) ownedObject(c *catalog.Catalog, st parse.SetOwner) (rights.Object, error) {
	on := rights.Object{Schema: st.Schema}
	err := c.CheckNamespace(st.Schema)
	if q := c.Sequence(s.NamespaceOf(st.Table), st.Table.Name); q != nil {
		on, err = q.Object(), nil
	} else if st.Schema == "" {
		on, err = s.Object(c, st.Table)
	}
	if err != nil {
		return on, err
	}
	if on.Schema == catalog.SystemNamespace {
		return on, problem.New(problem.Forbidden, "the schema %q belongs to the server", on.Schema)
	}
	return on, authorize.For(c, s.Caller).RequireOwner(on)
}
