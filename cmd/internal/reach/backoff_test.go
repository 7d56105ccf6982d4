package reach

import (
	"slices"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

func TestPause(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		refusal       wire.Error
		n             int
		asked, spread time.Duration
	}{
		{wire.Error{Code: "shutting_down"}, 0, 0, 100 * time.Millisecond},
		{wire.Error{Code: "shutting_down"}, 1000, 0, 10 * time.Second},
		{wire.Error{Code: "overloaded"}, 0, time.Second, time.Second},
		{wire.Error{Code: "overloaded", RetryAfter: 2}, 2, 2 * time.Second, 8 * time.Second},
		{wire.Error{Code: "rate_limited", RetryAfter: 60}, 0, time.Minute, 10 * time.Second},
	} {
		var pauses []time.Duration
		for range 1000 {
			pauses = append(pauses, Pause(AskedPause(&c.refusal), c.n)-c.asked)
		}
		if least, most := slices.Min(pauses), slices.Max(pauses); least < 0 || least > c.spread/10 || most < c.spread*9/10 || most > c.spread {
			t.Errorf("%s after %d failures: %s to %s more than %s", c.refusal.Code, c.n, least, most, c.asked)
		}
	}
}
