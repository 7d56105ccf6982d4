package rebind

import (
	"context"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
)

// The columns of system.live_queries.
const (
	liveID = iota
	liveSQL
	liveOptions
)

// liveQuery is the text and the options of a stored live query.
type liveQuery struct{ sql, options string }

// renamedOptions has the members of stored.QueryOptions that a rename reads or changes.
type renamedOptions struct {
	Named     bool        `json:"named"`
	Namespace string      `json:"namespace"`
	Reads     [][2]string `json:"reads,omitempty"`
	Source    string      `json:"source,omitempty"`
	Written   string      `json:"written,omitempty"`
	Vacated   [][2]string `json:"vacated,omitempty"`
}

// liveQueries renames in the named live queries. Any user can store one, so it never prevents the rename.
func (r *renamer) liveQueries(ctx context.Context) error {
	queries := map[liveQuery][]string{}
	_, err := r.LiveQueries(func(stored row.Row) bool {
		q := liveQuery{stored.Column(liveSQL).Str(), stored.Column(liveOptions).Str()}
		if mentions(q.sql, r.Old.Name) && (r.From == "" || mentions(q.sql, r.From)) {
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

// liveQuery returns q after the rename, and reports whether that is another query.
func (r *renamer) liveQuery(ctx context.Context, q liveQuery) (next liveQuery, ok bool) {
	var o renamedOptions
	old := [2]string{r.Old.Namespace, r.Old.Name}
	batch, err := parse.Batch(q.sql)
	if err != nil || len(batch) != 1 || json.Unmarshal([]byte(q.options), &o) != nil || !o.Named || !slices.Contains(proposal.LiveTables(q.sql, q.options), old) {
		return q, false
	}
	query, _ := batch[0].Statement.(parse.Select)
	if subscribe, ok := batch[0].Statement.(parse.Subscribe); ok {
		query = subscribe.Select
	}
	use := r.Old
	if t := r.before.TableNamed(use.Namespace, use.Name); t != nil {
		use.Columns = t.Schema().ColumnNames()
	}
	v, err := r.query(ctx, &catalog.StoredView{Query: query.Text, Home: o.Namespace, Uses: []catalog.ViewUse{use}})
	if err == nil && o.Source != "" {
		sources := r.sources(o.Namespace)
		path := []string{sources.Before.Catalog.Schema(o.Namespace)}
		sources.Before.Catalog.Path, sources.After.Catalog.Path = path, path
		o.Source, err = sources.Statement(o.Source)
	}
	if err != nil {
		return q, false
	}
	if o.Written == "" {
		o.Written = q.sql
	}
	if r.From == "" && !slices.Contains(o.Vacated, old) {
		o.Vacated = append(o.Vacated, old)
	}
	if i := slices.Index(o.Reads, old); i >= 0 {
		o.Reads[i] = [2]string{r.Next.Namespace, r.Next.Name}
	}
	options, err := merged(q.options, o)
	return liveQuery{v.Query, options}, err == nil
}

// merged returns a JSON object with the members of o in place of its own.
func merged(object string, o renamedOptions) (string, error) {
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
