package compiled

import (
	"runtime"
	"testing"
	"weak"
)

func TestOwnerOfATableAndItsValuesIsCollected(t *testing.T) {
	t.Parallel()
	type owner struct {
		table internTable[string, Query]
		query *Query
	}
	o := new(owner)
	o.query = o.table.put("key", new(Query))
	pointer := weak.Make(o)
	runtime.GC()
	if pointer.Value() != nil {
		t.Error("the owner is still reachable")
	}
}
