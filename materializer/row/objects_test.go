package row_test

import (
	"errors"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/rowtest"
	"kalamlog.dev/kalam/materializer/row"
)

func TestRowObjectsHaveTheValuesOfEveryType(t *testing.T) {
	table := rowtest.EveryType(t)
	objects := catalog.NewRowObjects(table)
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		values := rowtest.DrawRow(t, table.Schema())
		raw, err := row.Encode(nil, table.Schema(), values)
		if err != nil {
			t.Fatal(err)
		}
		var members []string
		for i, c := range table.Schema().Columns {
			members = append(members, `"`+c.Name+`":`+string(datum.AppendJSON(nil, values[i])))
		}
		want := "row={" + strings.Join(members, ",") + "}"
		if got, err := objects.Append([]byte("row="), raw); err != nil || string(got) != want {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
		if _, err := objects.Append(nil, raw[:len(raw)-1]); !errors.Is(err, row.ErrDamaged) {
			t.Fatalf("a row that is cut off: %v", err)
		}
	})
}

func TestRowObjectsShowTheVisibleColumnsOfTheNewestSchema(t *testing.T) {
	integer := datum.Type{Kind: datum.Integer}
	hidden := row.Column{ID: 1, Name: "hidden", Type: bigint, Hidden: true}
	table := &catalog.Table{ID: 1000, Namespace: "app", Name: "t", Kind: catalog.Stream, Partitions: 1, Versions: []*row.Schema{
		{Version: 1, Columns: []row.Column{hidden, {ID: 2, Name: "dropped", Type: text}, {ID: 3, Name: "widened", Type: integer}}},
		{Version: 2, Columns: []row.Column{hidden, {ID: 3, Name: "widened", Type: bigint}, {ID: 4, Name: `"added"`, Type: text}}},
	}}
	for version, c := range []struct {
		values []datum.Value
		want   string
	}{
		{[]datum.Value{big(1), str("x"), datum.IntOf(datum.Integer, -2)}, `{"widened":-2,"\"added\"":null}`},
		{[]datum.Value{big(1), big(1 << 40), str("y")}, `{"widened":1099511627776,"\"added\"":"y"}`},
	} {
		raw, err := row.Encode(nil, table.Versions[version], c.values)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := catalog.NewRowObjects(table).Append(nil, raw); err != nil || string(got) != c.want {
			t.Errorf("got %s, %v, want %s", got, err, c.want)
		}
	}
}
