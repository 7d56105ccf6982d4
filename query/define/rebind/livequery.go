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
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/proposal"
)

// The columns of system.live_queries.
const (
	liveID = iota
	liveSQL
	liveOptions
)

// liveQuery is the text and the options of a stored live query.
type liveQuery struct{ sql, options string }

// liveQueries renames in the named live queries. Any user can store one, so it never prevents the rename.
func (r *renamer) liveQueries(ctx context.Context) error {
	queries := map[liveQuery][]string{}
	_, err := r.LiveQueries(func(stored row.Row) bool {
		q := liveQuery{stored.Column(liveSQL).Str(), stored.Column(liveOptions).Str()}
		if strings.Contains(strings.ToLower(q.sql+q.options), strings.ToLower(r.Old.Name)) {
			queries[q] = append(queries[q], stored.Column(liveID).Str())
		}
		return false
	})
	for q, ids := range queries {
		next, ok := r.liveQuery(ctx, q)
		for i := 0; ok && i < len(ids); i++ {
			m, err := r.before.TableByID(catalog.SystemLiveQueries).KeyMutation(mutation.Patch, []datum.Value{datum.TextOf(ids[i])})
			m.Miss, m.Where = mutation.Skip, expr.Binary{Op: "AND", L: hasText("sql", q.sql), R: hasText("options", q.options)}
			m.Set = []mutation.Assignment{
				{Column: liveSQL, Expr: expr.Literal{Value: datum.TextOf(next.sql)}},
				{Column: liveOptions, Expr: expr.Literal{Value: datum.JSONOf(next.options)}},
			}
			r.edit.Add([]mutation.Mutation{m}, err)
		}
	}
	return r.edit.Add(nil, err).Add(nil, ctx.Err()).Err()
}

func hasText(column, text string) expr.Node {
	return expr.Binary{Op: "=", L: expr.Cast{X: expr.Column{Name: column}, Type: datum.Type{Kind: datum.Text}}, R: expr.Literal{Value: datum.TextOf(text)}}
}

// liveQuery returns a stored query after the rename, and reports whether that is another one.
func (r *renamer) liveQuery(ctx context.Context, stored liveQuery) (next liveQuery, ok bool) {
	q := proposal.DecodeLiveQuery(r.before, stored.sql, stored.options)
	old, name := [2]string{r.Old.Namespace, r.Old.Name}, [2]string{r.Next.Namespace, r.Next.Name}
	if !q.Named || !slices.Contains(q.Tables(), old) || r.From != "" && !mentions(q.SQL, r.From) {
		return stored, false
	}
	q.Written = cmp.Or(q.Written, &livequery.Written{SQL: q.SQL, Source: q.Source, Reads: slices.Clone(q.Reads)})
	q.Written.Vacated = slices.DeleteFunc(append(q.Written.Vacated, old), func(o [2]string) bool { return o == name })
	if i := slices.Index(q.Reads, old); i >= 0 {
		q.Reads[i] = name
	}
	use := r.Old
	if t := r.before.TableNamed(use.Namespace, use.Name); t != nil {
		use.Columns = t.Schema().ColumnNames()
	}
	v, err := r.query(ctx, &catalog.StoredView{Query: q.Select().Text, Home: q.Namespace, Uses: []catalog.ViewUse{use}})
	if err == nil && q.Source != "" {
		sources := r.sources(q.Namespace)
		path := []string{sources.Before.Catalog.Schema(q.Namespace)}
		sources.Before.Catalog.Path, sources.After.Catalog.Path = path, path
		q.Source, err = sources.Statement(q.Source)
	}
	if err != nil {
		return stored, false
	}
	options, err := merged(stored.options, q)
	return liveQuery{v.Query, options}, err == nil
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
