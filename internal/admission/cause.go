package admission

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

// Resource is something that work waits for. It is the label of the metrics.
type Resource string

// The resources.
const (
	Apply      Resource = "apply"
	Flush      Resource = "flush"
	Compaction Resource = "compaction"
	View       Resource = "view"
	Memory     Resource = "memory"
	Processors Resource = "processors"
	Requests   Resource = "requests"
)

// explanations has the reason for a wait, and what the operator can do about it.
var explanations = map[Resource]struct{ reason, remedy string }{
	Apply:      {"writes arrive faster than they can be replicated and applied", "write less, check the disks and links, or use more Raft groups"},
	Flush:      {"writes arrive faster than they can be flushed", "system.jobs shows the progress and the errors of flushes"},
	Compaction: {"records arrive faster than the topic can be compacted", "write less, or spread the keys over more partitions"},
	View:       {"a materialized view or queue is too far behind", "system.materialized_views shows the pending changes"},
	Memory:     {"other requests hold the memory", "send smaller requests, or raise limits.memory"},
	Processors: {"all processors are busy", "run fewer expensive statements at a time"},
	Requests:   {"too many requests are in progress", "send fewer at a time, or raise limits.in_flight"},
}

// Cause says why work waits.
type Cause struct {
	Resource Resource
	Subject  string // a table, a Raft group or a kind of work; empty if the whole node is concerned
}

// Reason returns the cause as a sentence without a period.
func (c Cause) Reason() string {
	reason := explanations[c.Resource].reason
	if c.Subject == "" {
		return reason
	}
	return reason + " (" + c.Subject + ")"
}

// retryAfter is how long a client should wait before it repeats a request that was not admitted.
const retryAfter = time.Second

// Overloaded returns the error for a request that was not admitted and has had no effect.
func (c Cause) Overloaded() *problem.Error {
	return problem.New(problem.Overloaded, "the request was not admitted, because %s", c.Reason()).NothingWritten().
		WithHint("retry later; %s", explanations[c.Resource].remedy).RetryIn(retryAfter)
}

// refusal returns the error for a request whose context has ended while it waited.
func (c Cause) refusal(ctx context.Context) *problem.Error {
	why := context.Cause(ctx)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(why, context.DeadlineExceeded) {
		return c.Overloaded().Because(why)
	}
	return problem.New(problem.Cancelled, "the request was canceled before it was admitted").NothingWritten().Because(why)
}
