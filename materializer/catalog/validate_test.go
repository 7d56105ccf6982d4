package catalog

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

func TestValidate(t *testing.T) {
	integers := expr.Type{Kind: expr.Integer}
	long := strings.Repeat("x", MaxNameBytes+1)
	for name, change := range map[string]func(d *Table){
		"no name":             func(d *Table) { d.Name = "" },
		"long name":           func(d *Table) { d.Name = long },
		"dot in a name":       func(d *Table) { d.Name = "a.b" },
		"control character":   func(d *Table) { d.Name = "a\n" },
		"not UTF-8":           func(d *Table) { d.Name = "\xff" },
		"reserved name":       func(d *Table) { d.Versions[0].Columns[1].Name = "_Offset" },
		"kind":                func(d *Table) { d.Kind = "odd" },
		"too many partitions": func(d *Table) { d.Partitions = MaxPartitions + 1 },
		"no partitions":       func(d *Table) { d.Partitions = -1 },
		"no columns":          func(d *Table) { d.Versions[0].Columns = nil },
		"no key":              func(d *Table) { d.Versions[0].Key = nil },
		"key of no column":    func(d *Table) { d.Versions[0].Key = []int{9} },
		"negative key":        func(d *Table) { d.Versions[0].Key = []int{-1} },
		"key twice":           func(d *Table) { d.Versions[0].Key = []int{0, 0} },
		"hidden":              func(d *Table) { d.Versions[0].Columns[1].Hidden = true },
		"JSON in the key":     func(d *Table) { d.Versions[0].Columns[0].Type = expr.Type{Kind: expr.JSON} },
		"list in the key":     func(d *Table) { d.Versions[0].Columns[0].Type = expr.Type{Kind: expr.List, Elem: &integers} },
		"no type":             func(d *Table) { d.Versions[0].Columns[1].Type = expr.Type{} },
		"bad type":            func(d *Table) { d.Versions[0].Columns[1].Type = expr.Type{Kind: expr.Decimal, Precision: 90} },
		"default of another type": func(d *Table) {
			d.Versions[0].Columns[1].Default = &row.Default{Literal: expr.AppendValue(nil, big(1))}
		},
		"damaged default":         func(d *Table) { d.Versions[0].Columns[1].Default = &row.Default{Literal: []byte{255}} },
		"unknown function":        func(d *Table) { d.Versions[0].Columns[1].Default = &row.Default{Func: "random"} },
		"function of wrong type":  func(d *Table) { d.Versions[0].Columns[2].Default = &row.Default{Func: "now"} },
		"ttl of a keyed table":    func(d *Table) { d.Options.TTL = 1 },
		"negative retention":      func(d *Table) { d.Options.Retention = limit.Retention{Age: -1} },
		"partition_by no key":     func(d *Table) { d.Options.PartitionBy = []string{"name"} },
		"partition_by unknown":    func(d *Table) { d.Options.PartitionBy = []string{"x"} },
		"user table without user": func(d *Table) { d.Kind = User },
		"version missing":         func(d *Table) { d.Versions[0].Version = 2 },
	} {
		def := usersTable(1)
		def.Kind = Shared
		change(def)
		_, _, err := New(1).CreateTable(def, 1)
		if !problem.Is(err, problem.InvalidDefinition) {
			t.Errorf("%s: %v", name, err)
		}
	}
	twice := usersTable(1)
	twice.Versions[0].Columns[2].Name = "name"
	if _, _, err := New(1).CreateTable(twice, 1); !problem.Is(err, problem.DuplicateColumn) {
		t.Errorf("column twice: %v", err)
	}
}

func TestWidening(t *testing.T) {
	kind := func(k expr.Kind) expr.Type { return expr.Type{Kind: k} }
	decimal := func(p, s uint8) expr.Type { return expr.Type{Kind: expr.Decimal, Precision: p, Scale: s} }
	for _, tt := range []struct {
		from, to   expr.Type
		value, key bool
	}{
		{kind(expr.SmallInt), kind(expr.BigInt), true, true},
		{kind(expr.BigInt), kind(expr.Integer), false, false},
		{kind(expr.Real), kind(expr.Double), true, true},
		{kind(expr.Double), kind(expr.Real), false, false},
		{kind(expr.Integer), kind(expr.Double), true, false},
		{kind(expr.BigInt), kind(expr.Double), false, false},
		{kind(expr.BigInt), decimal(19, 0), true, false},
		{kind(expr.BigInt), decimal(19, 2), false, false},
		{decimal(10, 2), decimal(20, 2), true, true},
		{decimal(10, 2), decimal(20, 4), true, false},
		{decimal(10, 2), decimal(11, 4), false, false},
		{kind(expr.UUID), kind(expr.Text), true, false},
		{kind(expr.Text), kind(expr.UUID), false, false},
		{kind(expr.Date), kind(expr.Date), true, true},
	} {
		for key, want := range map[bool]bool{false: tt.value, true: tt.key} {
			if err := checkWidening("c", tt.from, tt.to, key); (err == nil) != want {
				t.Errorf("%s to %s, key %v: %v", tt.from, tt.to, key, err)
			}
		}
	}
}

// Definitions are stored as JSON in system tables. The catalog must either reject a definition or
// be able to use it.
func FuzzDecodeDefinitions(f *testing.F) {
	f.Add(`{"id":1000,"namespace":"a","name":"t","partitions":4,"versions":[{"columns":[{"id":1,"name":"id"}]}]}`)
	f.Add(`{"versions":null}`)
	f.Add(`{"namespace":"a","name":"v","query":"SELECT 1"}`)
	c := New(1)
	f.Fuzz(func(t *testing.T, definition string) {
		for _, system := range []*Table{c.TableByID(SystemTables), c.TableByID(SystemViews)} {
			values := make([]expr.Value, len(system.Schema().Columns))
			for i, column := range system.Schema().Columns {
				switch column.Type.Kind {
				case expr.JSON:
					values[i] = expr.JSONOf(definition)
				case expr.Text:
					values[i] = expr.TextOf("name")
				}
			}
			raw, err := row.Encode(nil, system.Schema(), values)
			if err != nil {
				t.Fatal(err)
			}
			if system.ID == SystemTables {
				_, _ = decodeDefinition(system, raw)
			} else {
				_, _ = decodeView(system, raw)
			}
		}
	})
}
