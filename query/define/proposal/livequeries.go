package proposal

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// RemoveLiveQueries returns the mutations that delete stored live queries.
func RemoveLiveQueries(c *catalog.Catalog, ids []string) (all []mutation.Mutation, err error) {
	for _, id := range ids {
		m, err := c.TableByID(catalog.SystemLiveQueries).KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(id)})
		if err != nil {
			return nil, err
		}
		m.Miss = mutation.Skip
		all = append(all, m)
	}
	return all, nil
}

// LiveQueriesOf returns the ids of the stored live queries that read t.
func (s *Definition) LiveQueriesOf(t *catalog.Table) ([]string, error) {
	c := s.Catalog(s.Materializer)
	return s.LiveQueries(func(row row.Row) bool {
		sql, options := row.Column(1).Str(), row.Column(2).Str()
		if !strings.Contains(strings.ToLower(sql+options), strings.ToLower(t.Name)) {
			return false
		}
		q := DecodeLiveQuery(c, sql, options)
		return slices.Contains(q.Tables(), [2]string{t.Namespace, t.Name})
	})
}

// LiveQueries returns the ids of the stored live queries that are wanted.
func (s *Definition) LiveQueries(wanted func(row.Row) bool) ([]string, error) {
	v, err := s.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	var ids []string
	all := access.To(predicate.Filtered(v.Catalog().TableByID(catalog.SystemLiveQueries), nil, ""), nil)
	for row, err := range s.Transaction().Changes().Rows(all, v, true) { // an earlier statement may have renamed in them
		if err != nil {
			return nil, err
		}
		if wanted(row.Row) {
			ids = append(ids, row.Row.Column(0).Str())
		}
	}
	return ids, nil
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
