package catalog

import "testing"

// An index becomes ready in the background. A write that was planned again for it would skip sequence
// values, and COPY would fail.
func TestBuiltIndexOutdatesNoWrite(t *testing.T) {
	before := New(1)
	old := *before.TableByID(SystemTables)
	old.Indexes = []*Index{{ID: 1}}
	for _, c := range []struct {
		ready, altered bool
	}{{true, false}, {true, true}, {false, true}} {
		now, table := New(1), old
		if table.Indexes = []*Index{{ID: 1, Ready: c.ready}}; c.ready {
			table.Revision++
		}
		if c.altered {
			table.Revision++
		}
		if now.tables.put(&table); now.Outdates(before, &old) != c.altered {
			t.Errorf("%+v: got %t", c, !c.altered)
		}
	}
}
