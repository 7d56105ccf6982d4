package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) endTxnKey() (apiKey, error) {
	return newKey(keySpec{
		name: "EndTxn", min: 0, max: endRaisesEpoch,
		layout: "str i64 i16 bool",
	}, kmsg.NewPtrEndTxnRequest, s.serveEndTxn)
}

// Versions of EndTxn that KIP-890 introduced.
const (
	endAbortable   = 4 // knows TRANSACTION_ABORTABLE
	endRaisesEpoch = 5 // each transaction has its own epoch, so a late request cannot end the next
)

// serveEndTxn answers when every table, partition and group knows how the transaction has ended.
// A repeated request gets the same answer.
func (s *Server) serveEndTxn(ctx context.Context, _ *peer, q *kmsg.EndTxnRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrEndTxnResponse()
	r.ProducerID, r.ProducerEpoch = -1, -1
	r.ErrorCode = s.withTransaction(ctx, q.TransactionalID, func(t *transaction) error {
		err := s.decideEnd(ctx, t, q)
		if err == nil && t.ending() {
			err = s.finish(ctx, t)
		}
		switch {
		case err != nil:
			return err
		case q.Commit && t.state == committedTransaction, !q.Commit && t.state == abortedTransaction:
			r.ProducerID, r.ProducerEpoch = t.producer, t.epoch
			return nil
		case t.history.Failure != "":
			return errcode.New(abortableCode(q.Version, endAbortable), "")
		}
		return errcode.New(errcode.InvalidTransactionState, "")
	})
	return r, nil
}

// decideEnd checks the sender of q and stores the outcome that it asks for, unless there is one.
func (s *Server) decideEnd(ctx context.Context, t *transaction, q *kmsg.EndTxnRequest) error {
	sender, raises := producerEpoch{q.ProducerID, q.ProducerEpoch}, q.Version >= endRaisesEpoch
	if raises && t.wasPrevious(sender) && t.state != emptyTransaction && (!q.Commit || !t.history.TimedOut) {
		return nil // a repetition, or the abort of a transaction that the server has aborted
	}
	if err := t.checkProducer(sender, fencedCode(q.Version, fencedSince)); err != nil {
		return err
	}
	switch {
	case t.state == ongoingTransaction:
	case !raises:
		return nil
	case t.ending():
		return errcode.New(errcode.ConcurrentTransactions, "")
	case q.Commit:
		return errcode.New(errcode.InvalidTransactionState, "")
	default: // the producer cannot know whether a batch has arrived; a late one must be fenced
		s.begin(t)
	}
	if raises {
		t.raiseEpoch(&sender)
	}
	if q.Commit {
		return s.decide(ctx, t, committing)
	}
	return s.decide(ctx, t, aborting)
}
