package write

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/session/notify"
)

// AtCommit lets add record a NOTIFY, LISTEN or UNLISTEN, and charges its memory to the transaction.
func (x *Interactive) AtCommit(add func(*notify.Pending) error) error {
	return cmp.Or(add(&x.notifications), x.account.Reserve(x.memory()))
}

// notifying returns the mutations that send the notifications. It moves the changes to disk unless both
// fit into one log entry.
func (x *Interactive) notifying(ctx context.Context, unchanged bool) ([]mutation.Mutation, error) {
	if unchanged {
		return x.engine.Bus.Mutations(ctx, &x.notifications, 1)
	}
	if size := x.notifications.Size(); size > 0 && x.tx.written+size > maxInteractiveBytes {
		if err := x.spill(ctx); err != nil {
			return nil, err
		}
	}
	return x.engine.Bus.Mutations(ctx, &x.notifications, x.engine.Log.GroupOf(x.tx.changes.Partition()))
}

// writeNotifications commits a transaction without changes.
func (x *Interactive) writeNotifications(ctx context.Context, b mutation.Batch) (materializer.WriteReceipt, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	return x.engine.Writer.Write(lock.Exempt(ctx), &b)
}
