package write

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/write/trigger"
)

// batchStage is a step in the write of a Batch.
type batchStage int

const (
	stageRows     batchStage = iota // defaults, BEFORE triggers and the checks of one row
	stageAfter                      // foreign keys and AFTER triggers
	stageDeferred                   // deferred triggers
)

// survey tries each row of the table in which b has failed, up to the stage of that failure. After
// stageRows, a row may be valid only together with later ones. It therefore reports nothing unless there
// are rows before the failed one, and each of them passes alone.
func (x *Interactive) survey(ctx context.Context, c *call.Call, b *Batch) error {
	first := b.Failed - 1
	independent := b.stage == stageRows || b.stage == stageAfter && b.Singly
	for i, m := range b.Mutations {
		if !m.Op.IsRowOp() || m.Partition.Table != b.Mutations[first].Partition.Table {
			continue
		}
		before := x.Savepoint()
		b.Failed = 0
		err := x.writeRows(ctx, c, b, []*trigger.Row{{Mutation: m, Tag: i + 1}})
		if err == nil && b.stage == stageDeferred {
			b.Failed, err = i+1, x.FireDeferred(ctx, c, true)
		}
		if err == nil && i != first {
			independent = true
			continue
		}
		parentMayFollow := problem.Is(err, problem.ForeignKey) && b.stage != stageRows && !b.Singly
		if err == nil || i < first || !independent || parentMayFollow || !b.Survey(err) {
			return err
		}
		if err := x.RollbackTo(ctx, before); err != nil {
			return err
		}
	}
	return nil
}

// BlameDeferred follows the commit of b. It sets b.Failed if a deferred trigger of a row has failed.
func (x *Interactive) BlameDeferred(b *Batch) { b.Failed, b.stage = x.triggers.Failed, stageDeferred }
