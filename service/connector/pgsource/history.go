package pgsource

import (
	"context"
	"sync/atomic"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/service/connector"
)

// commit identifies the last transaction with published changes. After a copy, it has only the position of that.
type commit struct {
	LSN  pglogrepl.LSN `json:"lsn"`
	Time int64         `json:"time,omitempty"` // in microseconds
}

func commitOf(m *pglogrepl.BeginMessage) commit { return commit{m.FinalLSN, m.CommitTime.UnixMicro()} }

// checkSlot takes over the slot, and checks that it has all commits after the position.
func (f *follower) checkSlot(ctx context.Context) error {
	slot, err := f.surveyor.takeSlot(ctx, f.Slot)
	if err != nil {
		return err
	}
	end, err := f.surveyor.end(ctx)
	switch at := pglogrepl.LSN(f.position.Load()); {
	case err != nil:
		return err
	case !slot.exists:
		return connector.Stopf("the source no longer has the replication slot %s, as after its failover or upgrade", f.Slot).WithHint(copyHint)
	case slot.elsewhere:
		return connector.Stopf("the slot %s belongs to another database of the source", f.Slot).WithHint("correct the connection string, or " + copyHint)
	case slot.lost && f.surveyor.isStandby:
		return connector.Stopf("the standby has invalidated the slot %s; see its settings hot_standby_feedback and max_slot_wal_keep_size", f.Slot).
			WithHint(copyHint)
	case slot.lost:
		return connector.Stopf("the source has removed WAL that the subscription needs; see its setting max_slot_wal_keep_size").WithHint(copyHint)
	case slot.confirmed > at: // the source would skip the difference without a word
		return connector.Stopf("the slot has passed the position %s of the subscription, as after a restore of Kalam", at).WithHint(copyHint)
	case end < at:
		return connector.Stopf("the source ends before the position %s of the subscription, as after its restore", at).WithHint(copyHint)
	case f.historyChecked:
		return nil
	}
	if err := f.checkHistory(ctx, slot.confirmed); err != nil {
		return err
	}
	f.historyChecked = true
	_, err = f.surveyor.takeSlot(ctx, f.Slot)
	return err
}

// checkHistory detects a source that was restored from a snapshot of its files, and has written other WAL up
// to the position. Its slot is behind, but so it is after a crash. The source must therefore send the last
// commit again, and no other before the position.
func (f *follower) checkHistory(ctx context.Context, confirmed pglogrepl.LSN) error {
	at, from := pglogrepl.LSN(f.position.Load()), new(atomic.Uint64)
	if from.Store(uint64(max(confirmed, f.last.LSN))); from.Load() >= uint64(at) {
		return nil
	}
	r, err := f.openStream(ctx, f.Slot, from)
	if err != nil {
		return err
	}
	defer r.close()
	missing, foreign := f.last.Time != 0 && f.last.LSN >= confirmed, false
	for open := (commit{}); open.LSN < at && !foreign; {
		received, err := r.next()
		if err != nil {
			return err
		}
		switch m := received.Message.(type) {
		case nil:
			if open.LSN == 0 && received.sent >= at {
				open.LSN = at
			}
		case *pglogrepl.BeginMessage:
			open = commitOf(m)
		case *pglogrepl.CommitMessage:
			open = commit{}
		case *pglogrepl.InsertMessage, *pglogrepl.UpdateMessage, *pglogrepl.DeleteMessage, *pglogrepl.TruncateMessage:
			missing, foreign = false, open != f.last
		}
	}
	if missing || foreign {
		return connector.Stopf("the source has other transactions before the position %s of the subscription, as after its restore", at).WithHint(copyHint)
	}
	return nil
}
