package extent

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

func TestHolding(t *testing.T) {
	plain := datum.TypeOfKind(datum.Decimal).AsColumn()
	for _, c := range []struct {
		values []string
		scale  uint8
		exact  bool
	}{
		{[]string{"1.50", "1e27"}, 10, true},
		{[]string{"1e-11"}, 18, true},
		{[]string{"1e-18", "1e19"}, 18, true},
		{[]string{"1e-19", "9e16"}, 21, true},
		{[]string{"1e-19", "1e17"}, 18, false},
		{[]string{"1e-22"}, 21, false},
		{[]string{"1e-11", "1e20"}, 10, false},
	} {
		var e Extent
		for _, text := range c.values {
			v, err := datum.ParseOwn(text, plain)
			if err != nil {
				t.Fatal(err)
			}
			e = e.Union(Of(v, plain))
		}
		if held, exact := e.Holding(plain); held.Scale != c.scale || exact != c.exact {
			t.Errorf("%v: got the scale %d, exact %t", c.values, held.Scale, exact)
		}
	}
}

// Cached translations depend on the identity of Set.Long.
func TestLongChangesOnlyWithLongValues(t *testing.T) {
	of := func(id log.TableID, column uint32, e Extent) *Set {
		return (*Set)(nil).replaced(map[log.TableID]Table{id: {column: e}})
	}
	zeros := of(1, 1, Extent{})
	if zeros.Long() != nil {
		t.Error("trailing zeros count as long")
	}
	long := zeros.Union(of(1, 2, Extent{Places: 18}))
	if long.Long() == nil || zeros.table(1).IsLong() {
		t.Fatal("the union lacks the long column, or has changed its operand")
	}
	if long.Union(zeros) != long || long.Union(of(2, 1, Extent{Whole: 38})).Long() != long.Long() {
		t.Error("a column without long values has changed the long part")
	}
	if long.Union(of(1, 2, Extent{Whole: 38})).Long() == long.Long() {
		t.Error("a large value in the long column has not changed the long part")
	}
	if rest := long.Without(1); rest.Long().table(1) != nil || len(long.Removed(rest)) != 1 {
		t.Error("the table was not removed")
	}
}
