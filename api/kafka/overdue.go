package kafka

import (
	"context"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer"
)

// overdueEvery is how often the coordinator looks for transactions that nobody ends.
const overdueEvery = time.Second

// abandoned is how long the end of a transaction may take before the coordinator goes on with it: a
// node that had decided on it is gone then, or was slow.
const abandoned = 2 * time.Second

// endOverdue ends transactions whose producers are gone, and forgets groups that nobody uses, while
// this node coordinates, until the server drains.
func (s *Server) endOverdue() {
	ticker := time.NewTicker(overdueEvery)
	defer ticker.Stop()
	ctx := identity.NewContext(s.ctx, identity.Root)
	looked := s.o.Clock.Now() // for hanging ones
	expiry := offsetExpiry{ended: looked}
	var dropped droppedOffsets
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		if !s.leads() {
			continue
		}
		expiry.step(ctx, s)
		dropped.step(ctx, s)
		all, err := s.transactions()
		if err != nil {
			s.o.Logger.Warn("kafka: transactions cannot be read", "error", err)
			continue
		}
		for _, t := range all {
			now := clock.Micros(s.o.Clock)
			if s.overdue(t, now) {
				s.endTransaction(ctx, t.id)
			}
			if s.isUnused(t, now) {
				s.forgetTransaction(ctx, t)
			}
		}
		if now := s.o.Clock.Now(); clock.Elapsed(looked, now, hangingEvery) {
			looked = now
			if err := s.endHanging(ctx); err != nil {
				s.o.Logger.Warn("kafka: hanging transactions are not ended yet", "error", err)
			}
		}
	}
}

// unusedTransactional is how long the coordinator knows a transactional id that nobody uses.
const unusedTransactional = 7 * 24 * time.Hour

func (s *Server) isUnused(t *transaction, now int64) bool {
	idle := now - s.o.Log.Corrected(t.updated)
	return t.state != ongoingTransaction && !t.ending() && idle > unusedTransactional.Microseconds()
}

// forgetTransaction removes a transactional id, unless it is used again meanwhile.
func (s *Server) forgetTransaction(ctx context.Context, t *transaction) {
	m, err := s.transactionsTable().KeyMutation(materializer.Remove, []expr.Value{expr.TextOf(t.id)})
	if err == nil {
		m.Version, m.Miss = t.version, materializer.Skip
		_, err = s.publish(ctx, m)
	}
	if err != nil {
		s.o.Logger.Warn("kafka: a transactional id that nobody uses stays", "transactional_id", t.id, "error", err)
	}
}

// leads reports whether this node is the one that clients take for the coordinator.
func (s *Server) leads() bool { return s.leader(s.withOthers(Broker{Node: s.o.NodeID})) == s.o.NodeID }

// overdue reports whether a transaction has to be ended by somebody else than its producer.
func (s *Server) overdue(t *transaction, now int64) bool {
	switch {
	case t.state == ongoingTransaction:
		return now-s.o.Log.Corrected(t.begun) > t.timeout*1000
	case t.ending():
		return now-s.o.Log.Corrected(t.updated) > abandoned.Microseconds()
	}
	return false
}

func (s *Server) endTransaction(ctx context.Context, id string) {
	code := s.withTransaction(ctx, id, func(t *transaction) error {
		if !s.overdue(t, clock.Micros(s.o.Clock)) { // its producer was faster
			return nil
		}
		s.o.Logger.Info("kafka: a transaction is ended that its producer has left", "transactional_id", id, "state", string(t.state))
		if t.state == ongoingTransaction {
			t.history.TimedOut = true
		}
		return s.finishAll(ctx, t, new(t.current()))
	})
	if code != errcode.None {
		s.o.Logger.Warn("kafka: a transaction that its producer has left is not ended yet", "transactional_id", id, "code", code)
	}
}
