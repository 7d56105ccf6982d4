package catalogstore

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Definitions are stored as JSON in system tables. The catalog must either reject a definition or
// be able to use it.
func FuzzDecodeDefinitions(f *testing.F) {
	f.Add(`{"id":1000,"namespace":"a","name":"t","partitions":4,"versions":[{"columns":[{"id":1,"name":"id"}]}]}`)
	f.Add(`{"versions":null}`)
	f.Add(`{"namespace":"a","name":"v","query":"SELECT 1"}`)
	c := catalog.New(1)
	f.Fuzz(func(t *testing.T, definition string) {
		for _, system := range []*catalog.Table{c.TableByID(catalog.SystemTables), c.TableByID(catalog.SystemViews)} {
			values := make([]datum.Value, len(system.Schema().Columns))
			for i, column := range system.Schema().Columns {
				switch column.Type.Kind {
				case datum.JSON:
					values[i] = datum.JSONOf(definition)
				case datum.Text:
					values[i] = datum.TextOf("name")
				}
			}
			raw, err := row.Encode(nil, system.Schema(), values)
			if err != nil {
				t.Fatal(err)
			}
			if system.ID == catalog.SystemTables {
				_, _ = decodeDefinition(system, raw)
			} else {
				_, _, _ = decodeJSON[catalog.StoredView](system, raw)
			}
		}
	})
}
