package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write/trigger"
)

// Batch has rows that an interface other than SQL has drafted, and that triggers concern.
type Batch struct {
	*mutation.Batch
	OnDisk bool // the transaction is large from the start
	Singly bool // each row is a statement

	Failed int // 1 more than the position of the mutation that has caused an error, or 0

	// Survey makes WriteBatch search a failed batch for invalid rows. It gets the error of each, with Failed
	// set, and reports whether to continue. The transaction must not be committed.
	Survey func(error) bool

	stage batchStage // that the last write has reached
}

// ErrOutgrown reports that a Batch must be written again with OnDisk, so that its offsets are known.
var ErrOutgrown = errors.New("write: the batch has outgrown the memory")

// WriteBatch makes b the only write of the transaction. The rows of each table are one statement. The
// receipt of Commit then has an outcome for each mutation of b.
func (x *Interactive) WriteBatch(ctx context.Context, c *call.Call, b *Batch) error {
	n := len(b.Mutations)
	x.reply = &reply{table: b.Mutations[0].Partition.Table, header: b.Batch, places: slices.Repeat([]int{-1}, n)}
	if b.OnDisk {
		x.reply.applied = make([]mutation.Applied, n)
		if err := x.spillAlone(ctx, tablesOf(b.Mutations)...); err != nil { // other writers would take its offsets
			return err
		}
	}
	if b.Survey != nil {
		return x.survey(ctx, c, b)
	}
	var statements [][]*trigger.Row
	for i, m := range b.Mutations {
		if !m.Op.IsRowOp() {
			if err := x.expectSequence(c, m); err != nil {
				return err
			}
			continue
		}
		at := slices.IndexFunc(statements, func(rows []*trigger.Row) bool { return rows[0].Partition.Table == m.Partition.Table })
		if at < 0 || b.Singly {
			at, statements = len(statements), append(statements, nil)
		}
		statements[at] = append(statements[at], &trigger.Row{Mutation: m, Tag: i + 1})
	}
	for _, rows := range statements {
		b.stage = stageRows
		if err := x.writeRows(ctx, c, b, rows); err != nil {
			return err
		}
	}
	return nil
}

// expectSequence checks the sequence numbers of a Kafka producer, now and at the commit.
func (x *Interactive) expectSequence(c *call.Call, m mutation.Mutation) error {
	x.tx.changes.Expect(m)
	_, err := x.engine.Materializer.Preview(&mutation.Batch{Mutations: []mutation.Mutation{m}}, c.Now)
	return err
}

func (x *Interactive) writeRows(ctx context.Context, c *call.Call, b *Batch, rows []*trigger.Row) error {
	s := x.engine.start(call.Statement{Call: c}, Terms{Transaction: x.tx}, nil)
	defer s.close(ctx)
	t := x.Catalog().TableByID(rows[0].Partition.Table)
	if t == nil || t.Schema().Version != rows[0].Schema {
		return problem.New(problem.Overloaded, "the table was altered during the write").NothingWritten().WithHint("try again")
	}
	d := drafting.NewDrafter(t, c.Caller, c.Now, c.IDs)
	d.Defaults = c.Defaults
	var events triggerdef.Events
	for _, r := range rows {
		if err := d.Resume(&r.Mutation); err != nil {
			b.Failed = r.Tag
			return err
		}
		events |= triggerdef.EventsOf(&r.Mutation)
	}
	own := b.Mutations
	if len(rows) == 1 {
		own = own[rows[0].Tag-1:][:1]
	}
	f := s.newFiring(t, events, trigger.Assigned(t, own...))
	s.fires, s.permit, f.run.Sequential = f, s.Policies.Permit(x.Catalog(), c.Caller, t, 0), true
	f.bounds = s.policies().Freeze(ctx, c.Caller, t, policy.Kind{}, c.Now)
	f.run.Changed = func(r *trigger.Row, place int, change *row.Change) error {
		x.reply.places[r.Tag-1] = place
		if b.OnDisk {
			x.reply.applied[r.Tag-1] = mutation.Applied{Done: true, Partition: change.Partition, Offset: change.Offset}
		}
		return nil
	}
	err := f.begin(ctx)
	for i := 0; err == nil && i < len(rows); i++ {
		err = f.run.Add(ctx, rows[i])
	}
	if err == nil {
		err = f.run.End(ctx)
	}
	if err == nil && (b.Survey == nil || b.Singly || b.stage != stageRows) {
		b.stage = max(b.stage, stageAfter)
		err = f.run.Finish(ctx)
	}
	b.Failed = f.run.Failed
	if len(rows) == 1 && problem.Is(err, problem.ForeignKey) {
		b.Failed = rows[0].Tag
	}
	return err
}

// commitBatch completes b, the header of the commit of a Batch, and writes it.
func (x *Interactive) commitBatch(ctx context.Context, b mutation.Batch) (materializer.WriteReceipt, error) {
	header, authorize := x.reply.header, b.Authorize
	b.IdempotencyKey, b.Fingerprint = cmp.Or(header.IdempotencyKey, b.IdempotencyKey), header.Fingerprint
	if header.Authorize != nil {
		b.Authorize = func(ctx context.Context) error { return cmp.Or(header.Authorize(ctx), authorize(ctx)) }
	}
	if !x.isLarge() {
		return x.writeEntry(ctx, b)
	}
	if x.reply.applied == nil {
		return materializer.WriteReceipt{}, ErrOutgrown
	}
	receipt, err := x.writeStaged(ctx, b)
	receipt.Applied = x.reply.applied
	return receipt, err
}
