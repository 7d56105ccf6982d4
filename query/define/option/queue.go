package option

import (
	"strings"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// The defaults of the options of a queue.
const (
	DefaultLease    = 30 * time.Second
	DefaultAttempts = 5
)

// SetQueue applies lease, attempts or start.
func SetQueue(q *catalog.Queue, o parse.Option) (err error) {
	switch o.Name {
	case "lease":
		q.Lease, err = DurationWithin(o, time.Millisecond)
	case "attempts":
		q.Attempts, err = CountUpTo(o, 1_000_000)
	default:
		q.FromNow = strings.EqualFold(o.Value, string(catalog.FromNow))
		if !q.FromNow && !strings.EqualFold(o.Value, "beginning") {
			return Invalid(o, "'beginning' or 'now'")
		}
	}
	return err
}
