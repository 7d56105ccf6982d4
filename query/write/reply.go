package write

import (
	"cmp"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/read/access"
)

// reply selects the rows of the only write of a transaction from those of its triggers.
type reply struct {
	table  log.TableID
	places []int // in the batch; -1 for a skipped row

	header  *mutation.Batch    // of WriteBatch, else nil
	applied []mutation.Applied // of its rows, if the transaction has been on disk from the start
}

// KeepReply stores the outcome of the transaction's only write with its idempotency key.
func (x *Interactive) KeepReply() { x.reply = new(reply) }

// isDue reports whether the commit must store a reply, even without changes. r may be nil.
func (r *reply) isDue() bool { return r != nil && r.table != 0 }

// appendTo adds the selection of the reply to the last mutations of a commit. r may be nil.
func (r *reply) appendTo(changes *access.Pending, last []mutation.Mutation) []mutation.Mutation {
	if !r.isDue() {
		return last
	}
	end := constraint.End{Reply: make([]int, len(r.places))}
	for i, place := range r.places {
		if place >= 0 {
			end.Reply[i] = len(changes.Batch.Mutations) + len(last) - place
		}
	}
	return append(last, end.Mutation(r.table))
}

// prepare gives a transaction without changes the Raft group of its reply. r may be nil.
func (r *reply) prepare(changes *access.Pending) error {
	if !r.isDue() || !changes.IsEmpty() {
		return nil
	}
	return cmp.Or(changes.Truncate(changes.Mark().InMemory()), changes.Evaluate([]mutation.Mutation{constraint.End{}.Mutation(r.table)}))
}
