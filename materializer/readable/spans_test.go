package readable

import (
	"testing"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// departed is the state of a node that no longer serves the second group.
type departed struct{ State }

func (departed) Require(log.TableID) error { return log.Elsewhere(log.GroupSet(0).With(2)) }

// The callers wait until the log has the result, and would spin because it ignores such a group.
func TestNextWholeFailsForAGroupThatHasLeft(t *testing.T) {
	t.Parallel()
	_, err := New(departed{}, clock.System{}).NextWhole(t.Context(), catalog.FirstUserTable, log.PositionOf(log.Part{Group: 2, Index: 7}))
	if groups, _ := log.GroupsElsewhere(err); !groups.Has(2) {
		t.Errorf("the error is %v", err)
	}
}
