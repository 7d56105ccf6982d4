package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/system/clock"
)

func (s *Server) initProducerIDKey() (apiKey, error) {
	return newKey(keySpec{
		name: "InitProducerId", min: 0, max: 5,
		layout: "nstr i32 v3:i64 v3:i16",
	}, kmsg.NewPtrInitProducerIDRequest, s.serveInitProducerID)
}

// serveInitProducerID assigns a new ID to an idempotent producer. A transactional producer gets the
// producer ID that the coordinator stores for its transactional ID.
func (s *Server) serveInitProducerID(ctx context.Context, _ *peer, q *kmsg.InitProducerIDRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrInitProducerIDResponse()
	r.ProducerID, r.ProducerEpoch = -1, -1
	switch {
	case (q.ProducerID == -1) != (q.ProducerEpoch == -1):
		r.ErrorCode = errcode.InvalidRequest
	case q.TransactionalID == nil:
		r.ProducerID, r.ProducerEpoch = s.o.IDs.Snowflake(clock.Micros(s.o.Clock)), 0
	default:
		var p txn.Producer
		if p, r.ErrorCode = s.transactions.InitProducer(ctx, q); r.ErrorCode == errcode.None {
			r.ProducerID, r.ProducerEpoch = p.ID, p.Epoch
		}
	}
	return r, nil
}
