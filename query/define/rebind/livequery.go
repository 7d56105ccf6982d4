package rebind

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// editLiveQueries calls edit for the named live queries of c that read a relation, and adds to d those for which
// it returns true. A zero relation selects all. Any user can store one, so it never prevents a change.
func (b *Binder) editLiveQueries(d *ddl.Editor, c *catalog.Catalog, relation catalog.ViewUse, edit func(*proposal.LiveQuery) bool) error {
	rows, err := b.LiveQueries(func(r proposal.LiveQueryRow) bool { return r.Mentions(relation.Name) })
	equal := map[[2]string][]proposal.LiveQueryRow{}
	for _, r := range rows {
		stored := [2]string{r.SQL, r.Options}
		equal[stored] = append(equal[stored], r)
	}
	for _, rows := range equal {
		q := proposal.DecodeLiveQuery(c, rows[0].SQL, rows[0].Options)
		q.Written = cmp.Or(q.Written, &livequery.Written{SQL: q.SQL, Source: q.Source, Reads: slices.Clone(q.Reads)})
		reads := relation.Name == "" || slices.Contains(q.Tables(), [2]string{relation.Namespace, relation.Name})
		if !q.Named || !reads || !edit(&q) {
			continue
		}
		for _, r := range rows {
			m, err := r.Edit(c, q)
			d.Add([]mutation.Mutation{m}, err)
		}
	}
	return d.Add(nil, err).Err()
}

// liveOptions returns the context in which q is translated for c.
func (b *Binder) liveOptions(c *catalog.Catalog, q *proposal.LiveQuery) pgsql.Options {
	o := b.options(c, q.Namespace)
	o.Catalog.Path = []string{o.Catalog.Schema(q.Namespace)}
	for _, name := range q.Tables() { // its owner may have a search_path
		o.Catalog.Path = append(o.Catalog.Path, o.Catalog.Schema(name[0]))
	}
	return o
}

// editSource applies edit to the source of q, if it has one, and reports whether that has succeeded.
func (b *Binder) editSource(q *proposal.LiveQuery, before, after *catalog.Catalog, edit func(sql string, before, after pgsql.Options) (string, error)) bool {
	if q.Source == "" {
		return true
	}
	piece, err := parse.SubscribedQuery(q.Source)
	if err != nil {
		return false
	}
	source, err := edit(piece.Text(), b.liveOptions(before, q), b.liveOptions(after, q))
	if err == nil && source != piece.Text() {
		q.Source = source
	}
	return err == nil
}

// liveQueries renames in the named live queries.
func (r *renamer) liveQueries(ctx context.Context) error {
	err := r.editLiveQueries(r.edit, r.before, r.Old, func(q *proposal.LiveQuery) bool {
		return (r.From == "" || mentions(q.SQL, r.From) || mentions(q.Source, r.To)) && r.liveQuery(ctx, q)
	})
	return cmp.Or(err, ctx.Err())
}

// liveQuery renames in q, and reports whether it has succeeded.
func (r *renamer) liveQuery(ctx context.Context, q *proposal.LiveQuery) bool {
	if !r.editSource(q, r.before, r.edit.Catalog, func(sql string, before, after pgsql.Options) (string, error) {
		return pgsql.Rename{Before: before, After: after, Old: r.Old, Next: r.Next, From: r.From, To: r.To}.Statement(sql)
	}) {
		return false
	}
	old, name := [2]string{r.Old.Namespace, r.Old.Name}, [2]string{r.Next.Namespace, r.Next.Name}
	q.Written.Vacated = slices.DeleteFunc(append(q.Written.Vacated, old), func(o [2]string) bool { return o == name })
	if i := slices.Index(q.Reads, old); i >= 0 {
		q.Reads[i] = name
	}
	use := r.Old
	if t := r.before.TableNamed(use.Namespace, use.Name); t != nil {
		use.Columns = t.Schema().ColumnNames()
	}
	v, err := r.query(ctx, &catalog.StoredView{Query: q.Select().Text, Home: q.Namespace, Uses: []catalog.ViewUse{use}})
	if err == nil {
		q.SQL = v.Query
	}
	return err == nil || q.Source != "" // the source is translated again
}

// followInLiveQueries keeps added columns out of the sources of the named live queries.
func (b *Binder) followInLiveQueries(d *ddl.Editor, before *catalog.Catalog, change Columns) error {
	if len(change.Added) == 0 {
		return nil
	}
	return b.editLiveQueries(d, before, change.Relation, func(q *proposal.LiveQuery) bool {
		source := q.Source
		return source != "" && d.Apply() == nil && b.editSource(q, before, d.Catalog, func(sql string, before, after pgsql.Options) (string, error) {
			return pgsql.Addition{Before: before, After: after, Relation: change.Relation, Columns: change.Added}.Statement(sql)
		}) && q.Source != source
	})
}
