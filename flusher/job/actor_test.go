package job

import (
	"testing"

	"kalamlog.dev/kalam/materializer/catalog"
)

func TestKilledPurgeCancelsOnlyAnUnsharedJob(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		purges           []bool // for each request
		killed, canceled bool
	}{
		{[]bool{true}, true, true},
		{[]bool{true}, false, false},
		{[]bool{true, true}, true, false},
		{[]bool{true, false}, true, false},
		{[]bool{false, true}, true, false},
	} {
		canceled := false
		j := &Job{context: t.Context(), cancel: func(error) { canceled = true }}
		a := &Actor{active: map[Task]*Job{{Kind: Flush}: j}}
		for _, purge := range c.purges {
			a.join(Request{Kind: Flush, Table: &catalog.Table{}, purge: purge})
		}
		j.leave(c.killed)
		if canceled != c.canceled {
			t.Errorf("%+v: canceled is %t", c, canceled)
		}
	}
}
