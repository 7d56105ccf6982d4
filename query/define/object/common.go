package object

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

// common returns the action for a statement that all kinds have, or nil.
func (s *Statement) common(n *pg.Node) Action {
	switch x := n.GetNode().(type) {
	case *pg.Node_DropStmt:
		return s.drop(x.DropStmt)
	case *pg.Node_CommentStmt:
		if x.CommentStmt.Objtype == pg.ObjectType_OBJECT_SCHEMA {
			return func(ctx context.Context) error { return s.commentOnSchema(ctx, x.CommentStmt) }
		}
		return s.alter(x.CommentStmt.Objtype, x.CommentStmt.Object, func(o *catalog.Object) error {
			o.Comment = x.CommentStmt.Comment
			return nil
		})
	case *pg.Node_RenameStmt:
		return s.alter(x.RenameStmt.RenameType, renamed(x.RenameStmt), func(o *catalog.Object) error {
			return s.move(o, o.Namespace, x.RenameStmt.Newname)
		})
	case *pg.Node_AlterObjectSchemaStmt:
		return s.alter(x.AlterObjectSchemaStmt.ObjectType, x.AlterObjectSchemaStmt.Object, func(o *catalog.Object) error {
			return s.move(o, s.View().Namespace(x.AlterObjectSchemaStmt.Newschema), o.Name)
		})
	case *pg.Node_AlterOwnerStmt:
		return s.alter(x.AlterOwnerStmt.ObjectType, x.AlterOwnerStmt.Object, func(o *catalog.Object) error {
			if o.ActsAsOwner && s.Caller.Login.Scope != nil {
				return problem.New(problem.Forbidden, "a limited token cannot change the owner of %s", o)
			}
			o.Owner, s.Revokes = s.RoleOf(x.AlterOwnerStmt.Newowner), true
			return s.MayOwn(s.View().Catalog, o.Owner)
		})
	}
	return nil
}

// renamed returns the name in a statement in the form that DROP has.
func renamed(st *pg.RenameStmt) *pg.Node {
	if st.Relation == nil {
		return st.Object
	}
	names := []*pg.Node{pg.MakeStrNode(st.Relation.Relname), pg.MakeStrNode(st.Subname)}
	if st.Relation.Schemaname != "" {
		names = slices.Insert(names, 0, pg.MakeStrNode(st.Relation.Schemaname))
	}
	return pg.MakeListNode(names)
}

func (s *Statement) move(o *catalog.Object, namespace, name string) error {
	if identity.IsTemporary(namespace) != identity.IsTemporary(o.Namespace) {
		return problem.New(problem.Unsupported, "cannot move objects into or out of temporary schemas")
	}
	o.Namespace, o.Name = namespace, name
	if o.IsAttached() {
		return nil
	}
	return cmp.Or(s.MayCreateIn(s.View().Catalog, namespace), ddl.CheckRename(s.View().Catalog, catalog.Use{Object: o.ID}))
}

// find returns nil and no error if no kind knows the name.
func (s *Statement) find(t pg.ObjectType, name *pg.Node) (*catalog.Object, error) {
	for _, k := range s.Kinds {
		if !slices.Contains(k.Types, t) {
			continue
		}
		if o, err := k.Find(s, t, name); o != nil || err != nil {
			return o, err
		}
	}
	return nil, nil
}

func (s *Statement) knows(t pg.ObjectType, name *pg.Node) bool {
	o, err := s.find(t, name)
	return o != nil || err != nil
}

// existing is find for a name that must be that of an object.
func (s *Statement) existing(t pg.ObjectType, name *pg.Node) (*catalog.Object, error) {
	o, err := s.find(t, name)
	if o == nil && err == nil {
		err = problem.New(problem.Unsupported, "one statement cannot name different kinds of types").WithHint("use a statement for each")
	}
	return o, err
}

// alter returns the action that lets change modify a copy of an object, or nil.
func (s *Statement) alter(t pg.ObjectType, name *pg.Node, change func(*catalog.Object) error) Action {
	if !s.knows(t, name) {
		return nil
	}
	return func(ctx context.Context) error {
		return s.Edit(ctx, func(d *ddl.Editor) error {
			old, err := s.existing(t, name)
			if err != nil {
				return err
			}
			o := *old
			if err := cmp.Or(s.Checker().RequireObjectOwner(old), change(&o)); err != nil {
				return err
			}
			return s.Put(ctx, d, o, nil)
		})
	}
}

func (s *Statement) drop(st *pg.DropStmt) Action {
	if !slices.ContainsFunc(st.Objects, func(name *pg.Node) bool { return s.knows(st.RemoveType, name) }) {
		return nil
	}
	return func(ctx context.Context) error {
		return s.Edit(ctx, func(d *ddl.Editor) error {
			all, err := s.dropped(st)
			if err != nil {
				return err
			}
			return s.Drop(ctx, d, st.Behavior == pg.DropBehavior_DROP_CASCADE, all...)
		})
	}
}

// dropped returns the objects that a statement names. The owner of a schema may drop any in it.
func (s *Statement) dropped(st *pg.DropStmt) (all []*catalog.Object, _ error) {
	for _, name := range st.Objects {
		o, err := s.existing(st.RemoveType, name)
		if st.MissingOk && IsMissing(err) {
			s.Noticef("%s, skipping", problem.As(err).Message)
			continue
		}
		if err == nil && s.Checker().RequireOwner(o.Parent()) != nil {
			err = s.Checker().RequireObjectOwner(o)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	return all, nil
}

func (s *Statement) commentOnSchema(ctx context.Context, st *pg.CommentStmt) error {
	namespace := s.View().Namespace(st.Object.GetString_().GetSval())
	return s.Edit(ctx, func(d *ddl.Editor) error {
		o := *cmp.Or(d.Catalog.Objects().Find(catalog.SchemaObject, namespace, ""), &catalog.Object{Kind: catalog.SchemaObject, Namespace: namespace, Definition: []byte("{}")})
		o.Comment = st.Comment
		return cmp.Or(s.Checker().RequireOwner(o.Parent()), d.PutObject(o, nil, s.Now).Err())
	})
}
