package validate

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestRenumberedPredecessorIsUnderstood(t *testing.T) {
	table := catalog.Table{ID: 1001}
	if err := unknownField(datum.JSONOf(`{"predecessors":[{"table":1000,"renumbered":true}]}`), &table); err != nil {
		t.Fatal(err)
	}
	if got := table.TopicOrigin(); got != table.ID {
		t.Errorf("got the topic of table %d, want that of %d", got, table.ID)
	}
}
