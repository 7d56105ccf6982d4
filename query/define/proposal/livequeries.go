package proposal

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// The columns of system.live_queries.
const (
	liveID = iota
	liveSQL
	liveOptions
	liveOwner
)

// LiveQueryRow has the columns of a stored live query that definitions need.
type LiveQueryRow struct{ ID, SQL, Options, Owner string }

// Mentions reports whether r may name a relation.
func (r LiveQueryRow) Mentions(name string) bool {
	return strings.Contains(strings.ToLower(r.SQL+r.Options), strings.ToLower(name))
}

// mutation returns a mutation of r, which is skipped if its owner has stored another text under its name.
func (r LiveQueryRow) mutation(c *catalog.Catalog, op mutation.Op) (mutation.Mutation, error) {
	m, err := c.TableByID(catalog.SystemLiveQueries).KeyMutation(op, []datum.Value{datum.TextOf(r.ID)})
	m.Miss, m.Where = mutation.Skip, hasText(expr.Column{Name: "sql"}, r.SQL)
	return m, err
}

func hasText(n expr.Node, text string) expr.Node {
	return expr.Binary{Op: "=", L: n, R: expr.Literal{Value: datum.TextOf(text)}}
}

// Edit returns the mutation that stores q in r. It keeps the position and the other options, which the
// subscription may change before the commit.
func (r LiveQueryRow) Edit(c *catalog.Catalog, q LiveQuery) (mutation.Mutation, error) {
	m, err := r.mutation(c, mutation.Patch)
	changes, invalid := json.Marshal(q)
	jsonb := func(n expr.Node) expr.Node { return expr.Cast{X: n, Type: datum.Type{Kind: datum.JSONB}} }
	options := jsonb(expr.Column{Name: "options"})
	namespace := expr.Call{Name: "jsonb_get_text", Args: []expr.Node{options, expr.Literal{Value: datum.TextOf("namespace")}}}
	merged := expr.Call{Name: "jsonb_concat", Args: []expr.Node{options, jsonb(expr.Literal{Value: datum.JSONOf(string(changes))})}}
	m.Where = expr.Binary{Op: "AND", L: m.Where, R: hasText(namespace, q.Namespace)}
	m.Set = []mutation.Assignment{
		{Column: liveSQL, Expr: expr.Literal{Value: datum.TextOf(q.SQL)}},
		{Column: liveOptions, Expr: expr.Cast{X: merged, Type: datum.Type{Kind: datum.JSON}}},
	}
	return m, cmp.Or(err, invalid)
}

// RemoveLiveQueries returns the mutations that delete stored live queries. With anyText, they also delete those
// that replace them before the commit.
func RemoveLiveQueries(c *catalog.Catalog, rows []LiveQueryRow, anyText bool) (all []mutation.Mutation, err error) {
	for _, r := range rows {
		m, err := r.mutation(c, mutation.Remove)
		if err != nil {
			return nil, err
		}
		if anyText {
			m.Where = nil
		}
		all = append(all, m)
	}
	return all, nil
}

// LiveQueriesOf returns the stored live queries that read t.
func (s *Definition) LiveQueriesOf(t *catalog.Table) ([]LiveQueryRow, error) {
	c := s.Catalog(s.Materializer)
	return s.LiveQueries(func(r LiveQueryRow) bool {
		return r.Mentions(t.Name) && slices.Contains(DecodeLiveQuery(c, r.SQL, r.Options).Tables(), [2]string{t.Namespace, t.Name})
	})
}

// LiveQueries returns the stored live queries that are wanted.
func (s *Definition) LiveQueries(wanted func(LiveQueryRow) bool) (rows []LiveQueryRow, _ error) {
	v, err := s.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	all := access.To(predicate.Filtered(v.Catalog().TableByID(catalog.SystemLiveQueries), nil, ""), nil)
	for row, err := range s.Transaction().Changes().Rows(all, v, true) { // an earlier statement may have renamed in them
		if err != nil {
			return nil, err
		}
		text := func(column int) string { return row.Row.Column(column).Str() }
		if r := (LiveQueryRow{text(liveID), text(liveSQL), text(liveOptions), text(liveOwner)}); wanted(r) {
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// LiveQuery is the text of a stored live query, and those of its options that name tables.
type LiveQuery struct {
	SQL       string             `json:"-"`
	Named     bool               `json:"named"`
	Namespace string             `json:"namespace"`
	Reads     [][2]string        `json:"reads"`
	Source    string             `json:"source"`
	Written   *livequery.Written `json:"written"`
}

// DecodeLiveQuery returns a stored live query as it would be resumed with c. Its text is empty if the options
// are invalid.
func DecodeLiveQuery(c *catalog.Catalog, sql, options string) LiveQuery {
	q := LiveQuery{SQL: sql}
	if json.Unmarshal([]byte(options), &q) != nil {
		return LiveQuery{}
	}
	if w := q.Written; w.Applies(c) {
		q.SQL, q.Source, q.Reads, q.Written = w.SQL, w.Source, w.Reads, nil
	}
	return q
}

// Select returns the query, or zero if it does not parse.
func (q LiveQuery) Select() parse.Select {
	batch, err := parse.Batch(q.SQL)
	if err != nil || len(batch) != 1 {
		return parse.Select{}
	}
	if sub, subscribes := batch[0].Statement.(parse.Subscribe); subscribes {
		return sub.Select
	}
	sel, _ := batch[0].Statement.(parse.Select)
	return sel
}

// Tables returns the schema and the name of each table and view that q names.
func (q LiveQuery) Tables() [][2]string {
	if q.Reads != nil {
		return q.Reads
	}
	table, ok := q.Select().LiveTable()
	if !ok {
		return nil
	}
	return [][2]string{{cmp.Or(table.Namespace, q.Namespace), table.Name}}
}
