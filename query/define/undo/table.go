package undo

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/topicname"
	"kalamlog.dev/kalam/query/parse"
)

// target is a dropped table with the name under which it is restored.
type target struct {
	*catalog.Table
	namespace, name string
}

// restore is one attempt to plan UNDROP TABLE.
type restore struct {
	*Undoer
	view     *materializer.View
	edit     *ddl.Editor
	before   *catalog.Catalog
	targets  []target
	standIns []standIn
	run      Runner
	narrowed []log.TableID // whose policies now hide rows from further users
	checks   []string      // the ALTER TABLE statements that follow, because they read rows

	views     []string // the qualified names of the restored views and queues
	restricts bool     // a table that is in use has got a policy

	closed  map[log.TableID]bool           // the tables whose own policies are not restored
	renamed map[log.TableID]*catalog.Table // the dropped views and queues whose queries have the new names
}

// Runner runs a statement in PostgreSQL's dialect as the caller, in a transaction of its own.
type Runner func(ctx context.Context, sql string) error

// Tables runs UNDROP TABLE and UNDROP SCHEMA.
func (s *Undoer) Tables(ctx context.Context, st parse.UndropTables, run Runner) (result.Summary, error) {
	var r restore
	sum, err := s.Edit(ctx, func(d *ddl.Editor) (err error) {
		r, s.warnings = restore{Undoer: s, edit: d, before: d.Catalog, run: run}, nil
		if r.view, err = s.Materializer.View(); err != nil {
			return err
		}
		defer r.view.Close()
		if err := r.choose(st); err != nil {
			return err
		}
		if err := r.followNames(ctx); err != nil {
			return err
		}
		return r.plan(ctx)
	})
	if err != nil {
		return sum, err
	}
	if r.restricts {
		if err := s.Writer.Revoke(ctx, s.Log.AwaitLeases); err != nil {
			return sum, err
		}
	}
	sum.Position = sum.Position.Max(r.convertLabels(ctx)).Max(r.checkKeys(ctx))
	if st.Schema != "" && !s.Writer.Has(feature.Conversions) {
		s.warnf("any views, queues, topics and unused types of schema %q are not restored", st.Schema)
	}
	sum.Warnings = s.warnings
	return sum, nil
}

// choose sets the targets.
func (r *restore) choose(st parse.UndropTables) error {
	for _, x := range st.Tables {
		found, err := r.find(r.before, x)
		if err != nil {
			return err
		}
		if t := found[0]; !r.includes(t.ID) {
			r.targets = append(r.targets, target{t, cmp.Or(x.As.Namespace, t.Namespace), cmp.Or(x.As.Name, t.Name)})
		}
	}
	for _, t := range r.owned(r.before) {
		if t.Namespace == st.Schema && (t.Dropped.WithSchema || t.Dropped.Emptied) && (r.targets == nil || r.targets[0].Dropped.At == t.Dropped.At) {
			r.targets = append(r.targets, target{t, t.Namespace, t.Name})
		}
	}
	if r.targets == nil {
		return problem.New(problem.UnknownNamespace, "you have no tables of a dropped schema %q", st.Schema).WithHint(listHint)
	}
	return nil
}

func (r *restore) includes(id log.TableID) bool {
	return slices.ContainsFunc(r.targets, func(t target) bool { return t.ID == id })
}

// plan finishes each step for all tables before the next, because they may refer to each other.
func (r *restore) plan(ctx context.Context) error {
	claim := func(t target) error {
		c, names := r.edit.Catalog, topicname.Claimant{Definition: r.Definition}
		return r.edit.Add(names.Claim(ctx, c, r.current(t), c.OwnerOf(r.current(t).Object()))).Err()
	}
	if err := r.forEach(r.admit, r.schema, r.types, r.enums, r.sequences, r.table); err != nil {
		return err
	}
	derived, err := r.dependents()
	if err != nil {
		return err
	}
	r.targets = append(r.targets, derived...)
	if err := r.forEach(r.grants, r.policies, r.keys, r.objects, claim, r.protect); err != nil {
		return err
	}
	if err := r.closeOutdated(); err != nil {
		return err
	}
	return r.forEach(r.readingPolicies)
}

func (r *restore) forEach(steps ...func(target) error) error {
	for _, step := range steps {
		for _, t := range r.targets {
			if err := cmp.Or(step(t), r.edit.Apply()); err != nil {
				return err
			}
		}
	}
	return nil
}

// current returns the restored definition of t.
func (r *restore) current(t target) *catalog.Table { return r.edit.Catalog.TableByID(t.ID) }

// admit refuses to restore t without the dropped tables that it needs, since it would lose its foreign
// keys or policies.
func (r *restore) admit(t target) error {
	var needed []log.TableID
	for _, input := range t.Dropped.PolicyInputs {
		needed = append(needed, input.Table)
	}
	for _, k := range t.Keys {
		if !k.IsUnique() {
			needed = append(needed, k.References.Table)
		}
	}
	for _, id := range needed {
		if other := r.before.DroppedTable(id); other != nil && !r.includes(id) && Owns(r.before, &r.Caller, other) {
			return problem.New(problem.DependentObjects, "%s depends on the dropped table %s", t.QualifiedName(), other.QualifiedName()).
				WithHint("name both tables in one UNDROP TABLE")
		}
	}
	if identity.IsTemporary(t.namespace) || t.namespace == catalog.TopicNamespace && t.namespace != t.Namespace {
		return problem.New(problem.InvalidDefinition, "a table cannot be moved to schema %q", t.namespace)
	}
	return cmp.Or(checkNoPurge(r.view, t.Table), r.checkNewUsers(t))
}

// enums creates the types of t that have been dropped.
func (r *restore) enums(t target) error {
	for _, e := range t.Enums() {
		if err := cmp.Or(checkLabels(r.edit.Catalog, e, t.Table), r.restoreEnum(r.edit, e)); err != nil {
			return err
		}
	}
	return nil
}

// checkLabels returns an error if a label of an enum of t has been renamed since the drop, and t has
// no stand-in for it.
func checkLabels(c *catalog.Catalog, own *datum.Enum, t *catalog.Table) error {
	e := c.Enum(own.Namespace, own.Name)
	if e == nil {
		return nil
	}
	var renames []string
	for old, label := range catalog.RenamedLabels(own, e) { // RestoreTable refuses another type
		renames = append(renames, sqlquote.String(label)+" TO "+sqlquote.String(old))
	}
	slices.Sort(renames)
	if renames == nil {
		return nil
	}
	return problem.New(problem.DuplicateObject, "type %s is no longer the one that %s used", own, t.QualifiedName()).
		WithHint("run ALTER TYPE ... RENAME VALUE %s first, or drop the type", strings.Join(renames, " and "))
}

// restoreEnum creates e unless a type has its name.
func (s *Undoer) restoreEnum(d *ddl.Editor, e *datum.Enum) error {
	if d.Catalog.Enum(e.Namespace, e.Name) != nil {
		return nil
	}
	return cmp.Or(s.MayCreateIn(d.Catalog, e.Namespace), s.CreateEnum(d, e).Apply())
}

func (r *restore) sequences(t target) error {
	for _, old := range t.Dropped.Sequences {
		q, c := *old, r.edit.Catalog
		if c.SequenceByID(q.ID) != nil {
			continue
		}
		q.Namespace, q.Revision = t.namespace, 0
		q.Name = r.freeName(t, q.Name, c.HasName(q.Namespace, q.Name))
		if err := r.edit.PutSequence(q); err != nil {
			return err
		}
		r.regrant(t, old.Object(), q.Object())
	}
	return nil
}

// objects restores the triggers of t whose functions still exist.
func (r *restore) objects(t target) error {
	gone := func(u catalog.Use) bool {
		_, _, exists := r.edit.Catalog.Used(u)
		return !exists
	}
	for _, old := range t.Dropped.Objects {
		if slices.ContainsFunc(old.Uses, gone) {
			r.warnf("%s of %s is not restored, because it uses a dropped object", old, t.QualifiedName())
			continue
		}
		o := *old
		o.Namespace = t.namespace
		r.edit.PutObject(o, nil, r.Now)
	}
	return r.edit.Err()
}

// freeName returns the name for an index or a sequence of t.
func (r *restore) freeName(t target, name string, taken bool) string {
	if !taken {
		return name
	}
	other := catalog.DefaultName(name, nil, fmt.Sprintf("%d_%04x", t.ID, uint16(crc32.ChecksumIEEE([]byte(name)))))
	r.warnf("%q is now called %q, because its name is taken", name, other)
	return other
}

func (r *restore) table(t target) error {
	c, a := r.edit.Catalog, ddl.Alter(t.Table)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(t.IndexNames()))) {
		if other, _ := c.Index(t.namespace, name); other != nil {
			a.RenameIndex(name, r.freeName(t, name, true))
		}
	}
	a.DropGuards(func(*catalog.Guard) bool { return true })
	next := a.Table()
	next.Namespace, next.Name = t.namespace, t.name
	if _, err := c.Storage(next.Options.Storage); err != nil { // a restored backup may have abandoned it
		next.Options.Storage, next.Options.Iceberg = "", false
	}
	if next.RowSecurity == "" && len(t.Dropped.Policies) > 0 {
		next.RowSecurity = catalog.RowSecurityEnabled
	}
	lost, err := r.edit.RestoreTable(next, r.Now)
	for _, column := range lost {
		r.warnf("column %q of %s has no default, because its sequence was dropped", column, next.QualifiedName())
	}
	return err
}
