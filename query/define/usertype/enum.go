package usertype

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/write"
)

// ownEnum resolves the name of an enum that the caller may change.
func (s definer) ownEnum(names []*pg.Node) (*datum.Enum, error) {
	t, err := s.View().Type(object.Name(names))
	if err != nil {
		return nil, err
	}
	e := t.Held.Enum
	if _, name := object.Name(names); e == nil || t.Domain != nil {
		return nil, problem.New(problem.InvalidDefinition, "%s is not an enum", name).WithState(proposal.WrongObjectType)
	}
	return e, s.Checker().RequireEnumOwner(e)
}

// enum is ownEnum for an enum whose tables the caller owns too.
func (s definer) enum(names []*pg.Node) (*datum.Enum, error) {
	e, err := s.ownEnum(names)
	if err == nil {
		_, err = s.ownedTables(e.Namespace, e.Name)
	}
	return e, err
}

// checkUnplanned returns an error if a materialized view or a queue uses an enum.
func checkUnplanned(c *catalog.Catalog, e *datum.Enum) error {
	for _, t := range c.DerivedTables() {
		if slices.ContainsFunc(t.EnumCopies(), e.Is) {
			return t.AsView().Prevents("uses type %s", e).WithHint("drop the %s first", t.Noun())
		}
	}
	return nil
}

// planEnumMove returns nil for a domain or composite type. An empty namespace or name stays the same.
func (s definer) planEnumMove(old *pg.Node, namespace, name string) object.Action {
	if o, _ := s.existing(namesOf(old), ""); o != nil {
		return nil
	}
	return func(ctx context.Context) error {
		return s.Edit(ctx, func(d *ddl.Editor) error {
			e, err := s.enum(namesOf(old))
			if err == nil {
				err = checkUnplanned(d.Catalog, e)
			}
			if err != nil || namespace == e.Namespace {
				return err
			}
			return s.moveEnum(d, e, cmp.Or(namespace, e.Namespace), cmp.Or(name, e.Name))
		})
	}
}

// planEnumComment returns nil for a domain or composite type.
func (s definer) planEnumComment(st *pg.CommentStmt) object.Action {
	if o, _ := s.existing(namesOf(st.Object), ""); o != nil {
		return nil
	}
	return func(ctx context.Context) error {
		return s.Edit(ctx, func(d *ddl.Editor) error {
			e, err := s.ownEnum(namesOf(st.Object))
			if err != nil {
				return err
			}
			if d.Catalog.Types().EnumOwner(e) == nil {
				return problem.New(problem.Unsupported, "type %s needs an owner to have a comment", e).WithHint("run ALTER TYPE ... OWNER TO")
			}
			o := *d.Catalog.Types().EnumOwner(e)
			o.Comment = st.Comment
			return d.PutObject(o, nil, s.Now).Err()
		})
	}
}

func (s definer) moveEnum(d *ddl.Editor, e *datum.Enum, namespace, name string) error {
	if namespace == catalog.SystemNamespace || identity.IsTemporary(namespace) != identity.IsTemporary(e.Namespace) {
		return problem.New(problem.Unsupported, "type %s cannot be moved to schema %q", e, namespace)
	}
	if err := cmp.Or(s.MayCreateIn(d.Catalog, namespace), checkFree(d.Catalog, namespace, name, 0)); err != nil {
		return err
	}
	r := rebind.TypeRenaming(s.View(), pgvalue.TypeName{Namespace: e.Namespace, Name: e.Name}, namespace, name)
	if name == rebind.ReplacedEnum { // routines and triggers already have the labels of its replacement
		r.Definition = nil
	}
	return d.RenameEnum(e, namespace, name, r, s.Now)
}

// renameLabel runs RENAME VALUE. The views and policies that use the enum are set aside until it is replaced.
func (s definer) renameLabel(ctx context.Context, st *pg.AlterEnumStmt, rebinder Rebinder) error {
	if s.Transaction() == nil {
		return write.ErrNeedsTransaction
	}
	c := s.Transaction().Catalog()
	s.View().Catalog = c
	e, err := s.enum(st.TypeName)
	if err != nil {
		return err
	}
	next, err := relabeled(c, e, st)
	if err == nil && !identity.IsTemporary(e.Namespace) {
		err = s.Transaction().LockCatalog(ctx, c)
	}
	if err != nil {
		return err
	}
	label := rebind.EnumLabel(c, e, st.OldVal, st.NewVal, func() error { return s.replaceEnum(ctx, e, next, st) })
	if err := rebinder(ctx, s.Definition, c, rebind.Change{Label: label}); err != nil {
		return err
	}
	return s.Edit(ctx, func(d *ddl.Editor) error { return d.DropEnum(d.Catalog.Enum(e.Namespace, rebind.ReplacedEnum)).Apply() })
}

// replaceEnum puts next in the place of e and converts the columns of tables, because rows store their labels.
// Materialized views and queues keep e under another name until they follow.
func (s definer) replaceEnum(ctx context.Context, e, next *datum.Enum, st *pg.AlterEnumStmt) error {
	const replaced = rebind.ReplacedEnum
	err := s.Edit(ctx, func(d *ddl.Editor) error {
		if err := d.RecordLabel(e, slices.Index(e.Labels, st.OldVal), s.Now).Apply(); err != nil {
			return err
		}
		if err := cmp.Or(s.moveEnum(d, e, e.Namespace, replaced), d.PutEnum(next, s.Now).Apply()); err != nil {
			return err
		}
		// The functions come first, because the indexes and triggers of converted tables call them.
		return d.ReplaceUse(catalog.EnumUse(d.Catalog.Enum(e.Namespace, replaced)), catalog.EnumUse(next)).Err()
	})
	if err != nil {
		return err
	}
	old := s.View().Catalog.Enum(next.Namespace, replaced)
	err = s.withoutForeignKeys(ctx, old, func() error {
		for _, t := range s.View().Catalog.Types().TablesWith(old) {
			if t.Derived != nil {
				continue
			}
			if err := s.alterTable(ctx, t, conversions(t, old, next, st)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		if p := problem.As(err); p != nil {
			p.Message = strings.ReplaceAll(p.Message, replaced, next.Name)
		}
		return err
	}
	return s.Edit(ctx, func(d *ddl.Editor) error { return d.CopyEnumOwner(old, next, s.Now).Apply() })
}

// withoutForeignKeys calls convert while the foreign keys on the columns of an enum are dropped, because their two
// sides are converted one after the other. That may replace the tables, so the keys are added again by name.
func (s definer) withoutForeignKeys(ctx context.Context, e *datum.Enum, convert func() error) error {
	c := s.Transaction().Catalog()
	var keys []catalog.TableKey
	for _, t := range c.Types().TablesWith(e) {
		hasEnum := func(p catalog.KeyPart) bool { return e.Is(t.ColumnOf(p).Type.BaseEnum()) }
		for _, k := range t.DeclaredKeys() {
			if !k.IsUnique() && slices.ContainsFunc(k.Parts, hasEnum) {
				keys = append(keys, catalog.TableKey{Table: t, Key: k})
			}
		}
	}
	if err := s.Edit(ctx, func(d *ddl.Editor) error { return d.DropForeignKeys(keys, true).Apply() }); err != nil {
		return err
	}
	if err := convert(); err != nil {
		return err
	}
	for _, by := range keys {
		t, k := by.Table, by.Key
		if err := s.alterTable(ctx, t, "ADD CONSTRAINT "+sqlquote.Ident(k.Name)+" "+dump.KeyDefinition(c, t, k)); err != nil {
			return err
		}
		if err := s.Edit(ctx, func(d *ddl.Editor) error {
			a := ddl.Alter(d.Catalog.TableNamed(t.Namespace, t.Name))
			added := a.PutKey(*a.Table().KeyNamed(k.Name))
			added.Comment, added.Created = k.Comment, k.Created
			return d.ReplaceTable(a.Table(), s.Now).Apply()
		}); err != nil {
			return err
		}
	}
	return nil
}

func relabeled(c *catalog.Catalog, e *datum.Enum, st *pg.AlterEnumStmt) (*datum.Enum, error) {
	labels, i := slices.Clone(e.Labels), slices.Index(e.Labels, st.OldVal)
	if i < 0 {
		return nil, problem.New(problem.InvalidValue, "%q is not an existing enum label", st.OldVal).WithState("22023")
	}
	inType := func(o *catalog.Object) bool { return slices.Contains(o.Uses, catalog.EnumUse(e)) }
	if slices.ContainsFunc(c.Types().UserTypes(), inType) {
		return nil, problem.New(problem.DependentObjects, "another type uses the labels of type %s", e).WithHint("drop it first")
	}
	labels[i] = st.NewVal
	next, err := datum.NewEnum(e.Namespace, e.Name, labels)
	if err == nil {
		next.Ranks = e.Ranks // so that the opposite rename yields the enum of a dropped table again
	}
	return next, err
}

// conversions returns the actions of ALTER TABLE that convert the columns of an enum and their defaults.
func conversions(t *catalog.Table, old, next *datum.Enum, st *pg.AlterEnumStmt) string {
	var actions, defaults []string // dependents are bound once for consecutive type changes
	from, to := sqlquote.String(st.OldVal), sqlquote.String(st.NewVal)
	for _, c := range t.Schema().Columns {
		if !old.Is(c.Type.BaseEnum()) {
			continue
		}
		name, typ := sqlquote.Ident(c.Name), c.Type.WithEnum(next).Declared()
		convert := func(x string) string {
			if c.Type.Elem != nil {
				return fmt.Sprintf("array_replace(%s::text[], %s, %s)::%s", x, from, to, typ)
			}
			return fmt.Sprintf("(CASE %s::text WHEN %s THEN %s ELSE %s::text END)::%s", x, from, to, x, typ)
		}
		actions = append(actions, fmt.Sprintf("ALTER %s TYPE %s USING %s", name, typ, convert(name)))
		if v, _, err := datum.DecodeValue(cmp.Or(c.Default, new(row.Default)).Literal); err == nil {
			text := pgvalue.AppendText(nil, v, new(pgvalue.Of(c.Type)), time.UTC)
			defaults = append(defaults, fmt.Sprintf("ALTER %s SET DEFAULT %s", name, convert(sqlquote.String(string(text)))))
		}
	}
	return strings.Join(append(actions, defaults...), ", ")
}
