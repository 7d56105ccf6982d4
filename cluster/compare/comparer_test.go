package compare

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

func TestUnconfirmedMarkerIsRepeated(t *testing.T) {
	for _, timeouts := range []int{0, markAttempts - 1, markAttempts} {
		calls := 0
		err := repeatUnconfirmed(t.Context(), func() error {
			if calls++; calls > timeouts {
				return nil
			}
			return fmt.Errorf("mark: %w", problem.New(problem.Timeout, "the write was not confirmed"))
		})
		if calls != min(timeouts+1, markAttempts) || (err == nil) != (timeouts < markAttempts) {
			t.Errorf("%d timeouts: %d calls, %v", timeouts, calls, err)
		}
		if err != nil && !strings.Contains(problem.As(err).Message, "the replicas were not compared") {
			t.Errorf("the error is %v", err)
		}
	}
}
