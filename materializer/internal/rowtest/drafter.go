package rowtest

import (
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// DraftTable returns a table of the given kind that has a default of each sort.
func DraftTable(t *testing.T, kind catalog.TableKind) *catalog.Table {
	t.Helper()
	literal := func(v datum.Value) *row.Default { return &row.Default{Literal: datum.AppendValue(nil, v)} }
	s := &row.Schema{Version: 1, Key: []int{0}, Columns: []row.Column{
		{ID: 1, Name: "id", Type: datum.Type{Kind: datum.BigInt}, Default: &row.Default{Func: "snowflake_id"}},
		{ID: 2, Name: "name", Type: datum.Type{Kind: datum.Text}, NotNull: true},
		{ID: 3, Name: "n", Type: datum.Type{Kind: datum.SmallInt}, Default: literal(datum.IntOf(datum.SmallInt, 7))},
		{ID: 4, Name: "at", Type: datum.Type{Kind: datum.Date}, Default: &row.Default{Func: "now"}},
		{ID: 5, Name: "by", Type: datum.Type{Kind: datum.Text}, Default: &row.Default{Func: "current_user_id"}},
		{ID: 6, Name: "u", Type: datum.Type{Kind: datum.Text}, Default: &row.Default{Func: "uuid_v7"}},
		{ID: 7, Name: "l", Type: datum.Type{Kind: datum.Text}, Default: &row.Default{Func: "ulid"}},
	}}
	switch kind {
	case catalog.User:
		s = catalog.WithUserColumn(s)
	case catalog.Stream:
		s.Key = nil
	case catalog.Shared, catalog.Events:
	}
	table := &catalog.Table{ID: 1000, Namespace: "app", Name: "t", Kind: kind, Partitions: 4, Versions: []*row.Schema{s}}
	if err := validate.Table(table); err != nil {
		t.Fatal(err)
	}
	table.Prepare()
	return table
}

// Given converts values by column name to the arguments of a Drafter.
func Given(table *catalog.Table, by map[string]datum.Value) (values []datum.Value, set []bool) {
	s := table.Schema()
	values, set = make([]datum.Value, len(s.Columns)), make([]bool, len(s.Columns))
	for i, c := range s.Columns {
		values[i], set[i] = by[c.Name], false
		if _, ok := by[c.Name]; ok {
			set[i] = true
		}
	}
	return values, set
}

// Day20000 is the start of day 20,000 of the Unix epoch, in microseconds.
const Day20000 = 20000 * 24 * 3600 * 1_000_000

// NewDrafter returns a Drafter for the user "ann" at the time Day20000.
func NewDrafter(table *catalog.Table) *drafting.Drafter {
	return drafting.NewDrafter(table, identity.Caller{Name: "ann"}, Day20000, drafting.NewIDs(3))
}
