package expr

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// TestStored compiles conditions as replicas do: as they were stored before short years were
// refused, and since.
func TestStored(t *testing.T) {
	t.Parallel()
	fields := ordersFields()
	row := func(name string) datum.Row {
		values := make([]datum.Value, len(fields))
		for i, f := range fields {
			switch f.Name {
			case "day":
				values[i] = datum.IntOf(datum.Date, 19_753) // 2024-01-31
			case "name":
				values[i] = datum.TextOf(name)
			}
		}
		return datum.Values(values)
	}
	n := bin(">", col("day"), Cast{X: col("name"), Type: datum.TypeOfKind(datum.Date)})
	p, err := Compile(n, fields)
	if err != nil {
		t.Fatal(err)
	}
	if SQL(p.ToStore(n)) != SQL(n) {
		t.Errorf("%s is stored as %s", SQL(n), SQL(p.ToStore(n)))
	}
	for _, old := range []bool{true, false} {
		stored := p.ToStore(n)
		if old {
			stored = n
		}
		decoded, err := Decode(Encode(bin("AND", stored, bin("=", num(1), num(1)))))
		if err != nil {
			t.Fatal(err)
		}
		program, err := CompileStored(decoded, fields)
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := program.Match(row("2024-01-30")); !ok || err != nil {
			t.Errorf("old %t: a later day does not match: %v", old, err)
		}
		ok, err := program.Match(row("1/2/24"))
		if refused := problem.Is(err, problem.InvalidValue) && strings.Contains(err.Error(), "four digits"); ok != old || refused == old {
			t.Errorf("old %t: '1/2/24' matches: %t, %v", old, ok, err)
		}
	}
}
