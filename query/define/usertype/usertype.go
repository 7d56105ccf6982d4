// Package usertype defines domains and composite types, and renames enums and their labels.
//
// A column has a copy of its type, and its table has copies of the constraints of its domain. Every
// interface therefore enforces them, and a change of a type also changes the tables that use it.
package usertype

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// Rebinder makes the dependents of a catalog follow a change, in the transaction of a statement.
type Rebinder func(context.Context, *proposal.Definition, *catalog.Catalog, rebind.Change) error

// Kind returns the statements of types.
func Kind(rebinder Rebinder) object.Kind {
	define := func(s *object.Statement, n *pg.Node) object.Action { return plan(s, n, rebinder) }
	return object.Kind{Define: define, Types: []pg.ObjectType{pg.ObjectType_OBJECT_TYPE, pg.ObjectType_OBJECT_DOMAIN}, Find: find, OnChange: follow}
}

type definer struct{ *object.Statement }

func plan(statement *object.Statement, n *pg.Node, rebinder Rebinder) object.Action {
	s := definer{statement}
	switch rename, move := n.GetRenameStmt(), n.GetAlterObjectSchemaStmt(); {
	case n.GetCreateDomainStmt() != nil:
		return action(s.createDomain, n.GetCreateDomainStmt())
	case n.GetAlterDomainStmt() != nil:
		return action(s.alterDomain, n.GetAlterDomainStmt())
	case rename.GetRenameType() == pg.ObjectType_OBJECT_DOMCONSTRAINT:
		return action(s.renameConstraint, rename)
	case n.GetCompositeTypeStmt() != nil:
		return action(s.createComposite, n.GetCompositeTypeStmt())
	case n.GetAlterTableStmt().GetObjtype() == pg.ObjectType_OBJECT_TYPE:
		return action(s.alterAttributes, n.GetAlterTableStmt())
	case rename.GetRenameType() == pg.ObjectType_OBJECT_ATTRIBUTE:
		return action(s.renameAttribute, rename)
	case n.GetAlterEnumStmt() != nil && len(parse.Keywords(s.Text, "to")) > 0:
		return func(ctx context.Context) error { return s.renameLabel(ctx, n.GetAlterEnumStmt(), rebinder) }
	case rename.GetRenameType() == pg.ObjectType_OBJECT_TYPE:
		return s.planEnumMove(rename.Object, "", rename.Newname)
	case move.GetObjectType() == pg.ObjectType_OBJECT_TYPE:
		return s.planEnumMove(move.Object, s.View().Namespace(move.Newschema), "")
	case n.GetCommentStmt().GetObjtype() == pg.ObjectType_OBJECT_TYPE:
		return s.planEnumComment(n.GetCommentStmt())
	}
	return nil
}

func action[T any](run func(context.Context, T) error, statement T) object.Action {
	return func(ctx context.Context) error { return run(ctx, statement) }
}

func namesOf(n *pg.Node) []*pg.Node {
	return slices.Concat(n.GetTypeName().GetNames(), n.GetList().GetItems())
}

// find leaves the names of TYPE that it does not know to the statements of enums.
func find(s *object.Statement, t pg.ObjectType, name *pg.Node) (*catalog.Object, error) {
	if t == pg.ObjectType_OBJECT_DOMAIN {
		return definer{s}.existing(namesOf(name), catalog.DomainObject)
	}
	o, _ := definer{s}.existing(namesOf(name), "")
	return o, nil
}

// existing resolves a name. kind is empty if either kind will do.
func (s definer) existing(names []*pg.Node, kind catalog.ObjectKind) (*catalog.Object, error) {
	t, err := s.View().Type(object.Name(names))
	if err != nil {
		return nil, err
	}
	name := cmp.Or(t.UserName(), new(pgvalue.TypeName))
	o, _ := s.View().Catalog.Types().UserType(name.Namespace, name.Name)
	if _, given := object.Name(names); o == nil || o.Name != given || o.Kind != cmp.Or(kind, o.Kind) {
		noun := strings.Replace(string(kind), "type", "composite type", 1)
		return nil, problem.New(problem.InvalidDefinition, "%q is not a %s", given, noun).WithState(proposal.WrongObjectType)
	}
	return o, nil
}

func (s definer) analyzer() pgsql.TypeDefinition {
	return pgsql.TypeDefinition{Text: s.Text, Options: s.Options}
}

// storedType resolves the type of a field, or the base type of a domain.
func (s definer) storedType(n *pg.TypeName, collation *pg.CollateClause) (none datum.Type, _ error) {
	t, err := s.analyzer().Type(n, collation)
	if err != nil {
		return none, err
	}
	if t.Domain != nil {
		_, u := s.View().Catalog.Types().UserType(t.Domain.Namespace, t.Domain.Name)
		return u.Type, nil
	}
	stored := t.Stored()
	if stored.CanGrow() { // its values cannot keep their own digits
		stored = stored.Grown(datum.GrownTo(datum.FineScale))
	}
	switch element := pgvalue.Of(stored.Base()).Definition(); {
	case element.Category == 'P' || element.Category == 'X':
		return none, problem.New(problem.InvalidDefinition, "the pseudo-type %s cannot be part of another type", t)
	case stored.Contains(s.View().Catalog.Types().Lacks), element.Category == 'N' && strings.HasPrefix(element.Name, "reg"):
		return none, problem.New(problem.Unsupported, "type %s cannot be part of another type", t)
	}
	return stored, nil
}

// create stores a new type, whose definition fill completes.
func (s definer) create(ctx context.Context, kind catalog.ObjectKind, names []*pg.Node, fill func(*catalog.UserType) error) error {
	o, err := s.NewObject(ctx, kind, names)
	if err != nil {
		return err
	}
	return s.Edit(ctx, func(d *ddl.Editor) error {
		u := &catalog.UserType{Type: datum.Type{Kind: datum.Text, Alias: &datum.Alias{Namespace: o.Namespace, Name: o.Name}}}
		if err := cmp.Or(checkFree(d.Catalog, o.Namespace, o.Name, 0), fill(u)); err != nil {
			return err
		}
		return s.put(ctx, d, o, u)
	})
}

// alter lets change modify a copy of the definition of a type that the caller owns.
func (s definer) alter(ctx context.Context, kind catalog.ObjectKind, names []*pg.Node, change func(*catalog.Object, *catalog.UserType) error) error {
	return s.Edit(ctx, func(d *ddl.Editor) error {
		o, err := s.existing(names, kind)
		if err != nil {
			return err
		}
		u := new(catalog.UserType)
		if err := cmp.Or(s.Checker().RequireObjectOwner(o), json.Unmarshal(o.Definition, u)); err != nil {
			return err
		}
		if err := change(o, u); err != nil {
			return err
		}
		return s.put(ctx, d, *o, u)
	})
}

func expressionsOf(u *catalog.UserType) []catalog.DomainExpression {
	return append(slices.Clone(u.Checks), *cmp.Or(u.Default, new(catalog.DomainExpression)))
}

// isCalled reports whether x, which may be nil, is a default that each write evaluates as a query.
func isCalled(x *catalog.DomainExpression) bool {
	return x != nil && x.Source != nil && x.Source.Called
}

// put stores a type with its dependencies.
func (s definer) put(ctx context.Context, d *ddl.Editor, o catalog.Object, u *catalog.UserType) error {
	if isCalled(u.Default) {
		if err := s.Writer.Require(ctx, feature.Conversions, "this default of a domain"); err != nil {
			return err
		}
	}
	o.Uses = nil
	for _, x := range expressionsOf(u) {
		for _, id := range x.Functions {
			o.Uses = append(o.Uses, catalog.Use{Object: id})
		}
	}
	for _, e := range d.Catalog.Enums() {
		if u.Type.Mentions(e.Namespace, e.Name) {
			o.Uses = append(o.Uses, catalog.EnumUse(e))
		}
	}
	for _, other := range d.Catalog.Types().UserTypes() {
		if other.ID != o.ID && u.Type.Mentions(other.Namespace, other.Name) {
			o.Uses = append(o.Uses, catalog.Use{Object: other.ID})
		}
	}
	return s.Put(ctx, d, o, u)
}

// checkFree returns an error if a relation has a name, or a type other than the object with the ID own.
func checkFree(c *catalog.Catalog, namespace, name string, own uint32) error {
	other := func(kind catalog.ObjectKind) bool {
		o := c.Objects().Find(kind, namespace, name)
		return o != nil && o.ID != own
	}
	if other(catalog.DomainObject) || other(catalog.CompositeObject) || c.Enum(namespace, name) != nil || c.HasName(namespace, name) || datum.IsBuiltinType(name) {
		return problem.New(problem.DuplicateObject, "type %q already exists", name)
	}
	return nil
}

// follow adapts the users of a type to its new name, and keeps it from being dropped.
func follow(_ context.Context, s *object.Statement, d *ddl.Editor, c object.Change) error {
	switch {
	case c.Old.Kind != catalog.DomainObject && c.Old.Kind != catalog.CompositeObject:
		return checkNotInlined(d.Catalog, c)
	case c.New == nil:
		return s.CheckTypeUnused(d.Catalog, c.Old, "")
	case c.Old.QualifiedName() == c.New.QualifiedName():
		return nil
	}
	old := &datum.Alias{Namespace: c.Old.Namespace, Name: c.Old.Name}
	r := rebind.TypeRenaming(s.View(), pgvalue.TypeName{Namespace: old.Namespace, Name: old.Name}, c.New.Namespace, c.New.Name)
	r.Type = func(t datum.Type) datum.Type {
		if old.Is(t.Alias) {
			t.Alias.Namespace, t.Alias.Name = c.New.Namespace, c.New.Name
		}
		return t
	}
	return cmp.Or(checkFree(d.Catalog, c.New.Namespace, c.New.Name, c.New.ID), d.RenameType(r, s.Now))
}

// checkNotInlined refuses to change a function of which a domain has a copy, or to rename one that its default calls.
func checkNotInlined(c *catalog.Catalog, change object.Change) error {
	old, next := change.Old, change.New
	breaks := func(o *catalog.Object) bool {
		if o.Kind != catalog.DomainObject {
			return false
		}
		_, u := c.Types().UserType(o.Namespace, o.Name)
		inlines := func(x catalog.DomainExpression) bool { return !isCalled(&x) && slices.Contains(x.Functions, old.ID) }
		return old.QualifiedName() != next.QualifiedName() || !bytes.Equal(old.Definition, next.Definition) && slices.ContainsFunc(expressionsOf(u), inlines)
	}
	if next == nil || !slices.ContainsFunc(c.Objects().Using(catalog.Use{Object: old.ID}), breaks) {
		return nil
	}
	return problem.New(problem.DependentObjects, "a domain uses %s", old).WithHint("drop its constraint or default first")
}

// ownedTables returns the tables with a column of a type, which the statement is about to alter.
func (s definer) ownedTables(namespace, name string) ([]*catalog.Table, error) {
	all := slices.DeleteFunc(s.View().Catalog.Types().TablesOfType(namespace, name), func(t *catalog.Table) bool { return t.Derived != nil })
	for _, t := range all {
		if s.Checker().RequireOwner(t.Object()) != nil {
			return nil, problem.New(problem.Forbidden, "must be owner of all tables that use type %s", name)
		}
	}
	return all, nil
}

func (s definer) alterTable(ctx context.Context, t *catalog.Table, actions string) error {
	err := s.Run(ctx, "ALTER TABLE "+sqlquote.Qualified(t.Namespace, t.Name)+" "+actions, new(result.Buffer))
	if p := problem.As(err); p != nil && p.Position > 0 {
		return p.At(0)
	}
	return err
}
