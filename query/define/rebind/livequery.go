package rebind

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// The columns of system.live_queries.
const (
	liveID = iota
	liveSQL
	liveOptions
)

// liveQuery is the text and the options of a stored live query.
type liveQuery struct{ sql, options string }

// editLiveQueries calls edit for the named live queries of c that read a relation, and adds to d those for which
// it returns true. A zero relation selects all. Any user can store one, so it never prevents a change.
func (b *Binder) editLiveQueries(d *ddl.Editor, c *catalog.Catalog, relation catalog.ViewUse, edit func(*proposal.LiveQuery) bool) error {
	queries := map[liveQuery][]string{}
	_, err := b.LiveQueries(func(stored row.Row) bool {
		q := liveQuery{stored.Column(liveSQL).Str(), stored.Column(liveOptions).Str()}
		if strings.Contains(strings.ToLower(q.sql+q.options), strings.ToLower(relation.Name)) {
			queries[q] = append(queries[q], stored.Column(liveID).Str())
		}
		return false
	})
	for stored, ids := range queries {
		q := proposal.DecodeLiveQuery(c, stored.sql, stored.options)
		q.Written = cmp.Or(q.Written, &livequery.Written{SQL: q.SQL, Source: q.Source, Reads: slices.Clone(q.Reads)})
		reads := relation.Name == "" || slices.Contains(q.Tables(), [2]string{relation.Namespace, relation.Name})
		if !q.Named || !reads || !edit(&q) {
			continue
		}
		options, invalid := merged(stored.options, q)
		for i := 0; invalid == nil && i < len(ids); i++ {
			m, err := c.TableByID(catalog.SystemLiveQueries).KeyMutation(mutation.Patch, []datum.Value{datum.TextOf(ids[i])})
			m.Miss, m.Where = mutation.Skip, expr.Binary{Op: "AND", L: hasText("sql", stored.sql), R: hasText("options", stored.options)}
			m.Set = []mutation.Assignment{
				{Column: liveSQL, Expr: expr.Literal{Value: datum.TextOf(q.SQL)}},
				{Column: liveOptions, Expr: expr.Literal{Value: datum.JSONOf(options)}},
			}
			d.Add([]mutation.Mutation{m}, err)
		}
	}
	return d.Add(nil, err).Err()
}

func hasText(column, text string) expr.Node {
	return expr.Binary{Op: "=", L: expr.Cast{X: expr.Column{Name: column}, Type: datum.Type{Kind: datum.Text}}, R: expr.Literal{Value: datum.TextOf(text)}}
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

// merged returns a JSON object with the members of o in place of its own.
func merged(object string, o proposal.LiveQuery) (string, error) {
	changes, err := json.Marshal(o)
	if err != nil {
		return "", err
	}
	var members map[string]json.RawMessage
	for _, text := range [][]byte{[]byte(object), changes} {
		if err := json.Unmarshal(text, &members); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(members)
	return string(text), err
}
