package materializer

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer/internal/outcome"
)

// callRecall looks up an idempotency key on a node that serves a Raft group.
const callRecall groupcall.Name[recallRequest, *recallAnswer] = "recall"

type recallRequest struct {
	Key []byte // it need not be valid UTF-8
	Now int64
}

// recallAnswer is a Remembered in a form that JSON can carry.
type recallAnswer struct {
	Group       log.GroupID
	Outcome     outcome.Outcome
	Fingerprint uint64
	Timestamp   int64
}

func (w *Writer) serveRecalls() {
	callRecall.Handle(w.placement, func(_ context.Context, g log.GroupID, q recallRequest) (*recallAnswer, error) {
		r, found, err := w.locking.Recall(string(q.Key), q.Now, w.IdempotencyLimits().Age)
		if !found || err != nil {
			return nil, cmp.Or(err, w.placement.Require(log.GroupSet(0).With(g)))
		}
		return &recallAnswer{r.Position.Parts()[0].Group, r.Outcome, r.Fingerprint, r.Timestamp}, nil
	})
}

// RecallRefused is Materializer.Recall for a request that has failed, after PrepareRecall. If the earlier
// request may have meant another table, it also asks the groups that this node does not serve.
func (w *Writer) RecallRefused(ctx context.Context, key string, now int64, failed error) (Remembered, bool, error) {
	r, found, err := w.locking.Recall(key, now, w.IdempotencyLimits().Age)
	if found || err != nil || !MayBeBehind(failed) {
		return r, found, err
	}
	for g := range (^w.catalog().Served()).All() {
		a, err := callRecall.Call(ctx, w.placement, g, recallRequest{[]byte(key), now})
		if err != nil {
			return r, false, err
		}
		if a != nil {
			at := log.PositionOf(log.Part{Group: a.Group, Index: a.Outcome.Index})
			return Remembered{WriteReceipt{at, a.Outcome}, a.Fingerprint, a.Timestamp}, true, nil
		}
	}
	return r, false, nil
}
