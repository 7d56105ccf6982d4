package ddl

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

func TestFreeNameKeepsCharactersWhole(t *testing.T) {
	if got := new(Alteration).FreeName(strings.Repeat("é", 40)); got != strings.Repeat("é", 29) {
		t.Errorf("got %q", got)
	}
}

func TestValidate(t *testing.T) {
	integers := datum.Type{Kind: datum.Integer}
	long := strings.Repeat("x", catalog.MaxNameBytes+1)
	for name, change := range map[string]func(d *catalog.Table){
		"no name":             func(d *catalog.Table) { d.Name = "" },
		"long name":           func(d *catalog.Table) { d.Name = long },
		"dot in a name":       func(d *catalog.Table) { d.Name = "a.b" },
		"control character":   func(d *catalog.Table) { d.Name = "a\n" },
		"not UTF-8":           func(d *catalog.Table) { d.Name = "\xff" },
		"reserved name":       func(d *catalog.Table) { d.Versions[0].Columns[1].Name = "_Offset" },
		"kind":                func(d *catalog.Table) { d.Kind = "odd" },
		"too many partitions": func(d *catalog.Table) { d.Partitions = catalog.MaxPartitions + 1 },
		"no partitions":       func(d *catalog.Table) { d.Partitions = -1 },
		"no columns":          func(d *catalog.Table) { d.Versions[0].Columns = nil },
		"no key":              func(d *catalog.Table) { d.Versions[0].Key = nil },
		"key of no column":    func(d *catalog.Table) { d.Versions[0].Key = []int{9} },
		"negative key":        func(d *catalog.Table) { d.Versions[0].Key = []int{-1} },
		"key twice":           func(d *catalog.Table) { d.Versions[0].Key = []int{0, 0} },
		"hidden":              func(d *catalog.Table) { d.Versions[0].Columns[1].Hidden = true },
		"JSON in the key":     func(d *catalog.Table) { d.Versions[0].Columns[0].Type = datum.Type{Kind: datum.JSON} },
		"list in the key":     func(d *catalog.Table) { d.Versions[0].Columns[0].Type = datum.Type{Kind: datum.List, Elem: &integers} },
		"no type":             func(d *catalog.Table) { d.Versions[0].Columns[1].Type = datum.Type{} },
		"bad type":            func(d *catalog.Table) { d.Versions[0].Columns[1].Type = datum.Type{Kind: datum.Decimal, Precision: 90} },
		"default of another type": func(d *catalog.Table) {
			d.Versions[0].Columns[1].Default = &row.Default{Literal: datum.AppendValue(nil, big(1))}
		},
		"damaged default":         func(d *catalog.Table) { d.Versions[0].Columns[1].Default = &row.Default{Literal: []byte{255}} },
		"unknown function":        func(d *catalog.Table) { d.Versions[0].Columns[1].Default = &row.Default{Func: "random"} },
		"function of wrong type":  func(d *catalog.Table) { d.Versions[0].Columns[2].Default = &row.Default{Func: "now"} },
		"ttl of a keyed table":    func(d *catalog.Table) { d.Options.TTL = 1 },
		"negative retention":      func(d *catalog.Table) { d.Options.Retention = limit.Retention{Age: -1} },
		"partition_by no key":     func(d *catalog.Table) { d.Options.PartitionBy = []string{"name"} },
		"partition_by unknown":    func(d *catalog.Table) { d.Options.PartitionBy = []string{"x"} },
		"user table without user": func(d *catalog.Table) { d.Kind = catalog.User },
		"version missing":         func(d *catalog.Table) { d.Versions[0].Version = 2 },
	} {
		def := usersTable(1)
		def.Kind = catalog.Shared
		change(def)
		_, _, err := Edit(catalog.New(1)).CreateTable(def, 1)
		if !problem.Is(err, problem.InvalidDefinition) {
			t.Errorf("%s: %v", name, err)
		}
	}
	twice := usersTable(1)
	twice.Versions[0].Columns[2].Name = "name"
	if _, _, err := Edit(catalog.New(1)).CreateTable(twice, 1); !problem.Is(err, problem.DuplicateColumn) {
		t.Errorf("column twice: %v", err)
	}
}

var (
	bigint = datum.Type{Kind: datum.BigInt}
	text   = datum.Type{Kind: datum.Text}
)

func big(i int64) datum.Value { return datum.IntOf(datum.BigInt, i) }

func usersTable(partitions int) *catalog.Table {
	return &catalog.Table{Namespace: "app", Name: "users", Partitions: partitions, Versions: []*row.Schema{{
		Version: 1, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: bigint}, {Name: "name", Type: text}, {Name: "n", Type: bigint, NotNull: true}},
	}}}
}
