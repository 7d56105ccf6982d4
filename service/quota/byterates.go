package quota

import (
	"cmp"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// maxByteWait bounds the wait for a byte rate, during which a connection cannot notice that its client has left.
const maxByteWait = time.Minute

// backlog has the bytes that a rate has not yet made up for. It follows a changed rate at once.
type backlog struct {
	bytes float64
	at    time.Time
}

// add returns the time until the backlog is within one second of the rate.
func (b *backlog) add(now time.Time, bytes, rate float64) time.Duration {
	remaining := max(b.bytes-rate*max(now.Sub(b.at), 0).Seconds(), 0)
	b.bytes, b.at = min(remaining+bytes, rate*(1+maxByteWait.Seconds())), now
	return time.Duration(max(b.bytes/rate-1, 0) * float64(time.Second))
}

func producerRate(l rights.Limits) int { return int(l.Producer) }
func consumerRate(l rights.Limits) int { return int(l.Consumer) }

// Produce counts the bytes of records from a caller, and returns how long its client should wait.
func (q *Quotas) Produce(c *identity.Caller, bytes int) time.Duration {
	return q.transfer(c, bytes, producerRate, func(m *meter) *backlog { return &m.produced })
}

// Consume is like Produce for records that are sent to a caller.
func (q *Quotas) Consume(c *identity.Caller, bytes int) time.Duration {
	return q.transfer(c, bytes, consumerRate, func(m *meter) *backlog { return &m.consumed })
}

// ConsumerRate returns the bytes per second that a caller may consume, or 0 if there is no limit.
func (q *Quotas) ConsumerRate(c *identity.Caller) (rate int) {
	for _, s := range q.rateShares(c, consumerRate) {
		if s.most > 0 && (rate == 0 || s.most < rate) {
			rate = s.most
		}
	}
	return rate
}

// rateShares is shares with the default rates, which also apply on a server without users.
func (q *Quotas) rateShares(c *identity.Caller, of func(rights.Limits) int) [3]share {
	all := q.shares(c, of)
	own := &all[len(all)-1]
	own.most = cmp.Or(own.most, of(rights.Limits{ByteRates: q.DefaultRates()}))
	return all
}

func (q *Quotas) transfer(c *identity.Caller, bytes int, rate func(rights.Limits) int, of func(*meter) *backlog) (wait time.Duration) {
	for _, s := range q.rateShares(c, rate) {
		if s.most > 0 {
			m := q.meter(c, s.kind)
			m.mu.Lock()
			wait = max(wait, of(m).add(q.Clock.Now(), float64(bytes), float64(s.most)))
			m.mu.Unlock()
		}
	}
	return wait
}
