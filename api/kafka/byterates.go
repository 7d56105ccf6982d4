package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/security/identity"
)

// ByteRates limits the bytes of records that a caller produces and consumes: *quota.Quotas.
type ByteRates interface {
	Produce(c *identity.Caller, bytes int) time.Duration
	Consume(c *identity.Caller, bytes int) time.Duration
	ConsumerRate(c *identity.Caller) int
}

// countProduced returns how long the client should wait after q.
func (s *Server) countProduced(ctx context.Context, q *kmsg.ProduceRequest) time.Duration {
	if s.o.ByteRates == nil {
		return 0
	}
	bytes := 0
	for i := range q.Topics {
		for j := range q.Topics[i].Partitions {
			bytes += len(q.Topics[i].Partitions[j].Records)
		}
	}
	caller, _ := identity.FromContext(ctx)
	return s.o.ByteRates.Produce(&caller, bytes)
}

// limitFetch reduces q to one second of the caller's rate, so that the wait after the response does not
// exceed the client's timeout. It reports whether the caller has a rate.
func (s *Server) limitFetch(ctx context.Context, q *kmsg.FetchRequest) bool {
	if s.o.ByteRates == nil {
		return false
	}
	caller, _ := identity.FromContext(ctx)
	rate := s.o.ByteRates.ConsumerRate(&caller)
	if rate > 0 {
		q.MaxBytes = int32(min(int(q.MaxBytes), rate))
	}
	return rate > 0
}

// countFetched returns how long the client should wait after r.
func (s *Server) countFetched(ctx context.Context, r *kmsg.FetchResponse) time.Duration {
	bytes := 0
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			bytes += len(r.Topics[i].Partitions[j].RecordBatches)
		}
	}
	caller, _ := identity.FromContext(ctx)
	return s.o.ByteRates.Consume(&caller, bytes)
}
