package plainview

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
)

// rewrite returns a stored query with another text and other uses.
type rewrite func(*catalog.StoredView) (*catalog.StoredView, error)

// withReaders calls rename, and rewrites the queries that use the old name of a relation, or of its one
// column in old. Each mutation must leave the catalog valid, so they do not depend on it meanwhile. The
// plans of incremental views refer to IDs, and remain as they are.
func (s *Definer) withReaders(d *ddl.Editor, old catalog.ViewUse, rename func() error, follow rewrite) error {
	r := &readers{Editor: d, before: d.Catalog, of: old, now: s.Now}
	if err := r.replace(r.detached); err != nil {
		return err
	}
	if err := rename(); err != nil {
		return err
	}
	if err := r.replace(follow); err != nil {
		return err
	}
	return r.followIndirectly()
}

// readers edits the views and queues that use a name.
type readers struct {
	*ddl.Editor
	before *catalog.Catalog
	of     catalog.ViewUse
	now    int64
}

func (r *readers) include(v *catalog.StoredView) bool {
	use, found := v.UseOf(r.of.String())
	return found && (r.of.Columns == nil || slices.Contains(use.Columns, r.of.Columns[0]))
}

func (r *readers) detached(v *catalog.StoredView) (*catalog.StoredView, error) {
	v = new(*v)
	v.Uses = slices.DeleteFunc(slices.Clone(v.Uses), func(u catalog.ViewUse) bool { return u.String() == r.of.String() })
	return v, nil
}

// replace stores the results of f for the original queries.
func (r *readers) replace(f rewrite) error {
	for _, v := range r.before.Dependents() {
		switch {
		case !r.include(v):
		case v.Table != nil:
			r.replaceGenerations(v.Table, f)
		default:
			next, err := f(v)
			r.Add(nil, err).CreateView(cmp.Or(next, v), true, v.Created)
		}
	}
	return r.Apply()
}

func (r *readers) replaceGenerations(t *catalog.Table, f rewrite) {
	r.ReplaceTable(ddl.WithGenerations(t, func(g *catalog.Generation) {
		if v := r.before.RefreshedQuery(t, g); r.include(v) {
			if next, err := f(v); r.Add(nil, err).Err() == nil {
				g.Query, g.Uses = next.Query, next.Uses
			}
		}
	}), r.now)
}

// followIndirectly adapts the option event_time, and the digests of plain views that only the rename has
// outdated.
func (r *readers) followIndirectly() error {
	for _, t := range r.Catalog.DerivedTables() {
		changed := false
		next := ddl.WithGenerations(t, func(g *catalog.Generation) {
			old := r.before.TableByID(t.ID).Derived.Generation(g.Number)
			if digest := derived.Reach(r.Catalog, g).DigestViews(); !bytes.Equal(g.Views, digest) && bytes.Equal(g.Views, derived.Reach(r.before, old).DigestViews()) {
				g.Views, changed = digest, true
			}
			g.EventTime = nil
			for _, name := range old.EventTime {
				g.EventTime = append(g.EventTime, r.eventTimes(g, name)...)
			}
			changed = changed || !slices.Equal(g.EventTime, old.EventTime)
		})
		if changed {
			r.ReplaceTable(next, r.now)
		}
	}
	return r.Apply()
}

// eventTimes returns the names of the columns that an element of event_time has meant before the rename.
func (r *readers) eventTimes(g *catalog.Generation, name string) (all []string) {
	meant := timedSources(r.before, g, name)
	if slices.Equal(meant, timedSources(r.Catalog, g, name)) {
		return []string{name}
	}
	for _, id := range meant {
		t, column := r.Catalog.TableByID(id), name[strings.LastIndex(name, ".")+1:]
		if place, ok := r.before.TableByID(id).Schema().Column(column); ok {
			column = t.Schema().Columns[place].Name
		}
		all = append(all, t.QualifiedName()+"."+column)
	}
	return all
}

// timedSources returns the sources to which an element of event_time applies. Streams take precedence.
func timedSources(c *catalog.Catalog, g *catalog.Generation, name string) []log.TableID {
	dot := strings.LastIndex(name, ".")
	var streams, all []log.TableID
	for _, s := range g.Sources {
		t := c.TableByID(s.Table)
		_, has := t.Schema().Column(name[dot+1:])
		has = has || name[dot+1:] == "_timestamp" && t.Kind == catalog.Stream
		if !has || slices.Contains(all, t.ID) || dot >= 0 && !strings.EqualFold(name[:dot], t.Name) && !strings.EqualFold(name[:dot], t.QualifiedName()) {
			continue
		}
		all = append(all, t.ID)
		if t.Kind == catalog.Stream || t.Kind == catalog.Events {
			streams = append(streams, t.ID)
		}
	}
	if streams != nil {
		return streams
	}
	return all
}

// FollowRename calls rename, and makes the views and queues that read the relation follow it.
func (s *Definer) FollowRename(ctx context.Context, d *ddl.Editor, old, next catalog.ViewUse, rename func() error) error {
	c := d.Catalog
	return s.withReaders(d, old, rename, func(v *catalog.StoredView) (*catalog.StoredView, error) {
		return s.Reads.Retarget(ctx, c, v, old, next)
	})
}

// FollowColumn extends a change of t by that of its readers, if its action is RENAME COLUMN.
func (s *Definer) FollowColumn(ctx context.Context, t *catalog.Table, action parse.Alteration, alter proposal.Change) proposal.Change {
	if action.Kind != parse.RenameColumn {
		return alter
	}
	from := t.Schema().Spelling(action.Name)
	return proposal.Edited(func(d *ddl.Editor) error {
		c, old := d.Catalog, catalog.ViewUse{Namespace: t.Namespace, Name: t.Name, Columns: []string{from}}
		rename := func() error { return d.Add(alter(d.Catalog)).Apply() }
		return s.withReaders(d, old, rename, func(v *catalog.StoredView) (*catalog.StoredView, error) {
			return s.Reads.RenameColumn(ctx, c, v, t, from, action.To)
		})
	})
}
