package rebind

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// The bodies of RETURN and BEGIN ATOMIC keep the meaning that they had when they were created. They are
// stored as text, so a change edits them, or warns of them. As in PostgreSQL, a quoted body is only text.

// atomicRoutines returns the routines of c that have such a body.
func atomicRoutines(c *catalog.Catalog) []*catalog.Object {
	return slices.DeleteFunc(c.Objects().OfKind(catalog.RoutineObject), func(o *catalog.Object) bool {
		d, err := catalog.DefinitionOf[routinedef.Definition](o)
		return err != nil || !d.Atomic
	})
}

// routinesUsing returns the atomicRoutines that use a relation or its row type, also through other routines.
func routinesUsing(c *catalog.Catalog, relation catalog.ViewUse) []*catalog.Object {
	users := ddl.Users(c, c.UseNamed(relation.Namespace, relation.Name))
	var names []string
	for _, o := range users {
		if o.Kind == catalog.RoutineObject {
			names = append(names, o.Name)
		}
	}
	if names == nil {
		return nil
	}
	return slices.DeleteFunc(atomicRoutines(c), func(o *catalog.Object) bool {
		d, _ := catalog.DefinitionOf[routinedef.Definition](o)           // atomicRoutines has decoded it
		return !slices.Contains(users, o) && !mentions(d.Body, names...) // calls of overloads are not recorded
	})
}

// body is a routine of one catalog, with the context in which its statements are translated.
type body struct {
	*routinedef.Routine
	statements []string
	options    pgsql.Options
}

// bodyIn returns the body that a routine has in c.
func (b *Binder) bodyIn(c *catalog.Catalog, o *catalog.Object) (*body, error) {
	r, err := pgcatalog.Routine(c, cmp.Or(c.Objects().ByID(o.ID), o))
	if err != nil {
		return nil, err
	}
	return newBody(r, b.options(c, o.Namespace))
}

// newBody edits the view of o. A quoted body has no statements.
func newBody(r *routinedef.Routine, o pgsql.Options) (x *body, err error) {
	x = &body{Routine: r, options: o}
	x.options.Embedding = pgsql.EmbeddingOf(r)
	view := x.options.Catalog // overloaded functions are not qualified
	view.Path = append(slices.Clip(view.Path), view.Schema(r.Namespace))
	for _, s := range r.Settings {
		if s.Name == "search_path" {
			view.Path = s.Path()
		}
	}
	if r.Atomic {
		x.statements, err = statementsOf(r.Body)
	}
	return x, err
}

// bodies returns the body of a routine in two catalogs.
func (b *Binder) bodies(before, after *catalog.Catalog, o *catalog.Object) (old, next *body, _ error) {
	old, errOld := b.bodyIn(before, o)
	next, errNext := b.bodyIn(after, o)
	return old, next, cmp.Or(errOld, errNext)
}

func statementsOf(body string) (all []string, _ error) {
	pieces, err := parse.SplitVerbatim(body)
	for _, piece := range pieces {
		all = append(all, strings.TrimSpace(piece.Text()))
	}
	return all, err
}

// editBody stores the results of edit for the statements of a routine, and reports whether one has changed.
func (b *Binder) editBody(d *ddl.Editor, o *catalog.Object, edit func(sql string, last bool) (string, error)) (changed bool, _ error) {
	stored, err := routinedef.Decode(d.Catalog.Objects().ByID(o.ID))
	if err != nil {
		return false, err
	}
	all, err := statementsOf(stored.Body)
	if err != nil {
		return false, err
	}
	var text strings.Builder
	for i, sql := range all {
		next, err := edit(sql, i == len(all)-1)
		if err != nil {
			return false, err
		}
		changed = changed || next != sql
		text.WriteString(" " + next + ";\n")
	}
	if !changed {
		return false, nil
	}
	stored.Follow(text.String())
	return true, d.PutObject(*stored.Object, &stored.Definition, b.Now).Apply()
}

// nameOf returns the name of a routine for a message.
func (b *Binder) nameOf(c *catalog.Catalog, o *catalog.Object) string {
	if authorize.For(c, b.Caller).SeesObject(o) {
		return o.String()
	}
	return "a function that you cannot see"
}

// errBody returns the refusal of a change of a relation on which the body of a routine depends.
func (b *Binder) errBody(c *catalog.Catalog, o *catalog.Object, subject string) *problem.Error {
	return problem.New(problem.DependentObjects, "the body of %s depends on %s", b.nameOf(c, o), subject).WithHint(refusalHint, o.Kind)
}

// feeds reports whether a subscription makes the change. It must follow its source, whatever the routines need.
func (b *Binder) feeds() bool { return b.Local != nil && b.Local.Feeds }

// routines renames in the bodies.
func (r *renamer) routines() error {
	use := r.before.UseNamed(r.Old.Namespace, r.Old.Name)
	for _, o := range routinesUsing(r.before, r.Old) {
		direct := slices.ContainsFunc(o.Uses, use.Includes)
		if r.From == "" && !direct {
			continue
		}
		switch changed, err := r.routine(o); {
		case err != nil && r.From == "":
			return r.errBody(r.before, o, r.Old.Name).Because(err)
		case err != nil:
			r.warnf("the body of %s does not follow the rename of column %q; replace it", r.nameOf(r.before, o), r.From)
		case changed:
			r.edited = append(r.edited, o)
		}
	}
	return r.FollowSequences(r.edit, r.before) // they move with their table
}

func (r *renamer) routine(o *catalog.Object) (changed bool, _ error) {
	old, next, err := r.bodies(r.before, r.edit.Catalog, o)
	if err != nil {
		return false, err
	}
	sources := pgsql.Rename{Before: old.options, After: next.options, Old: r.Old, Next: r.Next, From: r.From, To: r.To}
	return r.editBody(r.edit, o, func(sql string, _ bool) (string, error) {
		if r.From != "" && !mentions(sql, r.From, r.To, "natural") && !strings.Contains(sql, "*") {
			return sql, nil
		}
		return sources.Statement(sql)
	})
}

// FollowSequences gives the bodies the names that the sequences of before have in d.
func (b *Binder) FollowSequences(d *ddl.Editor, before *catalog.Catalog) error {
	if err := d.Apply(); err != nil {
		return err
	}
	next := func(old *catalog.Sequence) *catalog.Sequence { return cmp.Or(d.Catalog.SequenceByID(old.ID), old) }
	moved := func(old *catalog.Sequence) bool { return next(old).Object() != old.Object() }
	if !slices.ContainsFunc(before.Sequences(), moved) {
		return nil
	}
	view := &pgcatalog.View{Catalog: before}
	for _, o := range atomicRoutines(d.Catalog) {
		renamed := func(name parse.TableName) string {
			old := before.Sequence(view.Namespace(name.Namespace), name.Name)
			if name.Namespace == "" { // release 0.4 did not qualify it
				old = cmp.Or(before.Sequence(o.Namespace, name.Name), before.Sequence(catalog.DefaultNamespace, name.Name))
			}
			if old == nil || !moved(old) {
				return ""
			}
			return parse.QuotedName(view.Schema(next(old).Namespace), next(old).Name)
		}
		if _, err := b.editBody(d, o, func(sql string, _ bool) (string, error) {
			if !mentions(sql, "nextval", "currval", "setval") {
				return sql, nil
			}
			return pgsql.WithRenamedSequences(sql, renamed), nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// effectOn reports whether a change of a relation invalidates a body that was valid, and whether depends reports
// true for one of its statements that remain valid.
func (b *Binder) effectOn(before, after *catalog.Catalog, o *catalog.Object, relation catalog.ViewUse, depends func(pgsql.Usage) bool) (breaks, alters bool, _ error) {
	old, next, err := b.bodies(before, after, o)
	if err != nil || len(old.statements) != len(next.statements) {
		return false, false, err
	}
	for i, sql := range old.statements {
		was, invalid := pgsql.UsageOf(sql, relation, old.options)
		if invalid != nil {
			continue
		}
		dependent := depends(was)
		is, broken := pgsql.UsageOf(next.statements[i], relation, next.options)
		if broken != nil || i == len(old.statements)-1 && next.misfits(is.Result) > old.misfits(was.Result) {
			breaks = true
		} else {
			alters = alters || dependent
		}
	}
	return breaks, alters, nil
}

// misfits counts the columns of the last statement that cannot become the result of the routine.
func (x *body) misfits(columns []pgvalue.Column) (count int) {
	want := x.Result.Fields
	switch isRow := x.Result.IsRow() || len(want) > 0; {
	case x.Result.Builtin == "void", x.Result.Builtin == "record" && len(want) == 0, isRow && len(columns) == 1 && columns[0].Type.IsRow():
		return 0
	case !isRow || x.Result.IsArray():
		want = []pgvalue.Column{{Type: x.Result.Type}}
	}
	if len(want) != len(columns) {
		return len(want) + 1
	}
	for i, c := range columns {
		if !pgfunc.Assignable(c.Type, want[i].Type) {
			count++
		}
	}
	return count
}

// warnOfRoutines warns of the bodies that are invalid for the new types, or get another order of values.
func (r *rebinder) warnOfRoutines(after *catalog.Catalog) error {
	for _, column := range r.columns {
		if column.Alike || r.change.Label != nil || r.feeds() {
			continue
		}
		relation := catalog.ViewUse{Namespace: column.Namespace, Name: column.Name}
		for _, o := range routinesUsing(r.before, relation) {
			breaks, alters, err := r.effectOn(r.before, after, o, relation, func(u pgsql.Usage) bool {
				return column.Reinterprets && slices.Contains(u.Ordered, column.Column)
			})
			if err != nil {
				return err
			}
			if breaks || alters {
				r.warnf("the body of %s depends on the earlier type of column %q of %s; replace it", r.nameOf(r.before, o), column.Column, relation)
			}
		}
	}
	return nil
}

// mentions reports whether a text has one of some identifiers.
func mentions(sql string, names ...string) bool {
	for t := range parse.Tokens(sql) {
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(t.Name(), name) }) {
			return true
		}
	}
	return false
}
