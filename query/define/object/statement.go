// Package object runs the statements that define a catalog.Object, in either dialect. It implements
// DROP, COMMENT, RENAME, OWNER TO and SET SCHEMA for all kinds; each Kind adds its other statements.
package object

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/session/setting"
)

// Action runs a statement.
type Action = func(ctx context.Context) error

// Kind has the statements of one kind of objects. Any field may be nil.
type Kind struct {
	// Define returns nil unless the kind runs the statement itself.
	Define func(s *Statement, n *pg.Node) Action
	// Find resolves the name of an object of one of Types; that of a trigger is a list which begins with
	// its table. It returns an error from Missing, or nil and no error for something that is not an Object.
	Find  func(s *Statement, t pg.ObjectType, name *pg.Node) (*catalog.Object, error)
	Types []pg.ObjectType
	// OnChange is called after an object of any kind is replaced, and before one is dropped.
	OnChange func(ctx context.Context, s *Statement, d *ddl.Editor, c Change) error
}

// Change is the replacement of an object. New is nil if it is dropped.
type Change struct {
	Old, New *catalog.Object
	Cascade  bool
}

// Statement is a running statement.
type Statement struct {
	*proposal.Definition
	Kinds []Kind
	// Options has the catalog against which the statement is being planned.
	Options pgsql.Options
	// Settings is the context of the session's settings.
	Settings *setting.Context
	// Run runs a statement in PostgreSQL's dialect, in the same transaction if there is one.
	Run func(ctx context.Context, sql string, out result.Sink) error
	// CreateTemporarySchema creates the session's schema unless it exists.
	CreateTemporarySchema Action

	Summary   result.Summary
	Revokes   bool         // it may withdraw a privilege
	RevokesIn log.GroupSet // it invalidates the planned writes to these Raft groups
	Then      []Action     // that must follow it in its transaction
}

// Plan returns the action for a statement, or nil if it does not define an object.
func (s *Statement) Plan(n *pg.Node) Action {
	for _, k := range s.Kinds {
		if k.Define == nil {
			continue
		}
		if action := k.Define(s, n); action != nil {
			return action
		}
	}
	return s.common(n)
}

// View resolves names for the statement.
func (s *Statement) View() *pgcatalog.View { return s.Options.Catalog }

// Checker checks the privileges of the caller.
func (s *Statement) Checker() *authorize.Checker { return authorize.For(s.View().Catalog, s.Caller) }

// Noticef adds a notice to the result.
func (s *Statement) Noticef(format string, args ...any) {
	s.Summary.Notices = append(s.Summary.Notices, fmt.Sprintf(format, args...))
}

// Edit changes the catalog with the mutations that f collects. It may call f several times.
func (s *Statement) Edit(ctx context.Context, f func(*ddl.Editor) error) error {
	before, then := s.Summary, s.Then
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		s.View().Catalog, s.Summary, s.Then = c, before, then
		all, err := proposal.Edited(f)(c)
		if len(all) > 0 {
			err = s.Writer.Require(ctx, feature.Routines, parse.CommandOf(s.Text).Tag)
		}
		return all, err
	})
	s.View().Catalog, s.Summary.Position = s.Catalog(s.Materializer), sum.Position
	return err
}

// NewObject returns an object of the caller with a possibly qualified name, if the caller may create it.
// It must precede Edit, because it may create the temporary schema.
func (s *Statement) NewObject(ctx context.Context, kind catalog.ObjectKind, names []*pg.Node) (o catalog.Object, err error) {
	schema, name := Name(names)
	o.Kind, o.Name = kind, name
	if o.Namespace, err = s.View().Target(schema); err != nil {
		return o, err
	}
	if o.Namespace == s.View().Temporary {
		if err := s.CreateTemporarySchema(ctx); err != nil {
			return o, err
		}
	}
	o.Owner, err = s.Owner()
	return o, cmp.Or(s.MayCreateIn(s.View().Catalog, o.Namespace), err)
}

// Put creates or replaces an object, and applies the change to d; see ddl.Editor.PutObject.
func (s *Statement) Put(ctx context.Context, d *ddl.Editor, o catalog.Object, definition any) error {
	old := d.Catalog.Objects().ByID(o.ID)
	if err := cmp.Or(s.mayDefine(d.Catalog, old), s.mayDefine(d.Catalog, &o)); err != nil {
		return err
	}
	if err := s.apply(d.PutObject(o, definition, s.Now)); err != nil || old == nil {
		return err
	}
	return s.notify(ctx, d, Change{Old: old, New: d.Catalog.Objects().ByID(o.ID)})
}

// mayDefine applies MayRunAs to o, which may be nil. The owner's SECURITY DEFINER routines may call its
// other ones, and a cascade runs triggers as the owner of their table.
func (s *Statement) mayDefine(c *catalog.Catalog, o *catalog.Object) error {
	switch {
	case o == nil:
	case o.Kind == catalog.RoutineObject:
		return s.MayRunAs(c, o.Owner)
	case o.Kind == catalog.TriggerObject:
		return s.MayRunAs(c, c.OwnerOf(o.Parent()))
	}
	return nil
}

// Drop drops objects, and applies the change to d. Dependencies among them need no cascade.
func (s *Statement) Drop(ctx context.Context, d *ddl.Editor, cascade bool, objects ...*catalog.Object) error {
	all := slices.Clone(objects)
	for _, o := range objects {
		for _, user := range ddl.Users(d.Catalog, catalog.Use{Object: o.ID}) {
			if slices.Contains(all, user) {
				continue
			}
			if !cascade {
				return problem.New(problem.DependentObjects, "cannot drop %s %s because other objects depend on it", o.Kind, o.Name).
					WithHint("drop %s first, or use CASCADE", s.describe(user))
			}
			s.Noticef("drop cascades to %s", s.describe(user))
			all = append(all, user)
		}
	}
	for _, o := range slices.Backward(all) {
		if err := cmp.Or(s.notify(ctx, d, Change{Old: o, Cascade: cascade}), s.apply(d.DropObject(o, true))); err != nil {
			return err
		}
	}
	return nil
}

func (s *Statement) describe(o *catalog.Object) string {
	if s.Checker().SeesObject(o) {
		return string(o.Kind) + " " + o.Name
	}
	return "an object that you cannot see"
}

func (s *Statement) apply(d *ddl.Editor) error {
	err := d.Apply()
	s.View().Catalog = d.Catalog
	return err
}

func (s *Statement) notify(ctx context.Context, d *ddl.Editor, c Change) error {
	for _, k := range s.Kinds {
		if k.OnChange == nil {
			continue
		}
		if err := cmp.Or(k.OnChange(ctx, s, d, c), s.apply(d)); err != nil {
			return err
		}
	}
	return nil
}

// Name returns the last two parts of a name. schema is empty if it has only one.
func Name(names []*pg.Node) (schema, name string) {
	for _, n := range names {
		schema, name = name, n.GetString_().GetSval()
	}
	return schema, name
}

// RoleOf returns the role that a specification stands for.
func (s *Statement) RoleOf(r *pg.RoleSpec) string {
	switch r.Roletype {
	case pg.RoleSpecType_ROLESPEC_CSTRING:
		return s.Role(r.Rolename)
	case pg.RoleSpecType_ROLESPEC_PUBLIC:
		return rights.Everybody
	case pg.RoleSpecType_ROLESPEC_SESSION_USER:
		return s.Caller.SessionUser()
	default:
		return s.Caller.Name
	}
}

// Missing returns the error for an object that does not exist. IF EXISTS turns it into a notice.
func Missing(format string, args ...any) *problem.Error {
	return problem.New(problem.UnknownTable, format, args...).WithState(proposal.UndefinedObject)
}

// IsMissing reports whether err is about a schema, relation, type or routine that does not exist.
func IsMissing(err error) bool {
	return proposal.IsUnknownTable(err) || problem.Is(err, problem.UnknownFunction) || problem.Is(err, problem.UnknownType)
}
