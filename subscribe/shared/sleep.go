package shared

import "context"

// missesBeforeSleep is the number of consecutive steps without a matching row after which a result
// stops reading the log itself. Falling asleep and waking cost about as much as these steps.
const missesBeforeSleep = 8

// shouldSleep reports whether the next step should leave the log to a watch.
func (r *liveResult) shouldSleep() bool {
	return r.misses >= missesBeforeSleep && len(r.query.Limits) > 0 && !r.awaited && !r.torn
}

// sleep waits until a change may match or ctx ends, and moves the tail past the changes before it.
// Meanwhile, the changes of other rows cost the result nothing.
func (r *liveResult) sleep(ctx context.Context) (err error) {
	from := r.tail.Position()
	r.tail.Close()
	r.misses = 0
	r.tail, err = r.openTail(r.options.Watches.Await(ctx, r.query.Candidates(), from))
	return err
}
