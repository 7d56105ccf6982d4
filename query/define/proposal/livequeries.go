package proposal

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/parse"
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
	return s.LiveQueries(func(row row.Row) bool { return readsTable(row.Column(1).Str(), row.Column(2).Str(), t) })
}

// LiveQueries returns the ids of the stored live queries that are wanted.
func (s *Definition) LiveQueries(wanted func(row.Row) bool) ([]string, error) {
	v, err := s.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	var ids []string
	for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemLiveQueries), 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		if wanted(row.Row) {
			ids = append(ids, row.Row.Column(0).Str())
		}
	}
	return ids, nil
}

// readsTable reports whether a stored live query, with its options, reads t.
func readsTable(sql, options string, t *catalog.Table) bool {
	if !strings.Contains(strings.ToLower(sql), strings.ToLower(t.Name)) {
		return false
	}
	return slices.Contains(LiveTables(sql, options), [2]string{t.Namespace, t.Name})
}

// LiveTables returns the schema and the name of each table and view that a stored live query names.
func LiveTables(sql, options string) [][2]string {
	var stored struct {
		Namespace string      `json:"namespace"`
		Reads     [][2]string `json:"reads"`
	}
	if json.Unmarshal([]byte(options), &stored) != nil || stored.Reads != nil {
		return stored.Reads
	}
	batch, err := parse.Batch(sql)
	if err != nil || len(batch) != 1 {
		return nil
	}
	sel, _ := batch[0].Statement.(parse.Select)
	if sub, subscribes := batch[0].Statement.(parse.Subscribe); subscribes {
		sel = sub.Select
	}
	table, ok := sel.LiveTable()
	if !ok {
		return nil
	}
	return [][2]string{{cmp.Or(table.Namespace, stored.Namespace), table.Name}}
}
