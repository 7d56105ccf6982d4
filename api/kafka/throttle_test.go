package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/security/identity"
)

// TestThrottle has a caller who always sends too much, and hears so.
func TestThrottle(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) {
		o.Throttle = func(c *identity.Caller) time.Duration {
			if c.Name != identity.Root.Name {
				t.Errorf("the caller is %q", c.Name)
			}
			return 7 * time.Millisecond
		}
	})
	q := kmsg.NewPtrListGroupsRequest()
	if r := must(q.RequestWith(t.Context(), k.consumer()))(t); r.ThrottleMillis != 7 {
		t.Errorf("the client is to wait for %d ms", r.ThrottleMillis)
	}
}
