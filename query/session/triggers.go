package session

import (
	"context"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/routine/invoke"
	"kalamlog.dev/kalam/query/session/setting"
	"kalamlog.dev/kalam/query/write"
)

// KeepReply is write.Interactive.KeepReply for the transaction that b has begun.
func (b *Block) KeepReply() { b.tx.KeepReply() }

// fireDeferred fires deferred triggers with the present role and settings.
func (b *Block) fireDeferred(ctx context.Context, c *call.Call, commits bool) error {
	if !b.tx.HasDeferredTriggers() {
		return nil
	}
	c, err := b.Within(c).Current(b.tx.Catalog().Rights())
	if err != nil {
		return err
	}
	ctx, c, cancel := WithSettings(ctx, c)
	defer cancel()
	return b.tx.FireDeferred(ctx, c, commits)
}

// WriteBatch writes a batch and fires its triggers, in a transaction of an idle block.
func (b *Block) WriteBatch(ctx context.Context, c *call.Call, batch *write.Batch) (materializer.WriteReceipt, error) {
	defer b.End(ctx)
	b.receipt = new(materializer.WriteReceipt)
	err := b.Begin(ctx, c, setting.Modes{})
	var inner *call.Call
	if err == nil {
		inner, err = invoke.WithDefaults(ctx, b.Within(c), b.tx.Catalog(), nil)
	}
	if err == nil {
		err = b.tx.WriteBatch(ctx, inner, batch)
	}
	if err == nil && batch.Survey == nil {
		err = b.Commit(ctx, c, write.Once{}, new(result.Summary))
		b.tx.BlameDeferred(batch)
	}
	return *b.receipt, err
}
