package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
)

var (
	// errSilentProducer ends the connection of a producer that wants no responses and whose records
	// were refused: it learns in no other way.
	errSilentProducer = errors.New("records without acknowledgement were refused")
	// errLate ends the connection of a producer; see produce.Connection.IsLate.
	errLate = errors.New("records were refused because they waited for longer than the request's timeout")
)

const (
	leastTimeout   = time.Second      // Kafka writes a batch however short the timeout is
	defaultTimeout = 30 * time.Second // of a request that has none
	silentTimeout  = time.Hour        // with acks=0, the client neither waits nor retries
	// longestStall exceeds the pauses of an overloaded Raft group. A producer repeats records after any
	// timeout, so a late answer is better than none.
	longestStall = 5 * time.Second
	// hangUpGrace is how long the records of a client that has disconnected may still wait. After that
	// they are dropped, because the client sends them again.
	hangUpGrace = 250 * time.Millisecond
)

// produceDeadline returns until when the records of a request may wait for their turn. It leaves a fifth
// of the timeout for the write, because Java's producer gives up after the same time.
func produceDeadline(q *kmsg.ProduceRequest, sent time.Time) time.Time {
	timeout := time.Duration(q.TimeoutMillis) * time.Millisecond
	switch {
	case q.Acks == 0:
		timeout = silentTimeout
	case timeout <= 0:
		timeout = defaultTimeout
	}
	return sent.Add(max(timeout*4/5, leastTimeout))
}

// outlive returns a context that ends hangUpGrace after ctx, as if its deadline had passed, or when end
// is called.
func outlive(ctx context.Context) (_ context.Context, end func()) {
	longer, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	expire := func() { cancel(context.DeadlineExceeded) }
	context.AfterFunc(ctx, func() { time.AfterFunc(hangUpGrace, expire) })
	return longer, expire
}

// serveProduce lets the connection accept further requests while the batches are written, unless the
// client wants no response.
func (s *Server) serveProduce(ctx context.Context, p *peer, q *kmsg.ProduceRequest) (kmsg.Response, error) {
	p.wait = s.countProduced(ctx, q)
	life, request := p.writes, &admission.Request{Stall: longestStall}
	if q.Acks == 0 { // such a client may have left long ago
		life = s.writes
	}
	ctx, cancel := node.WithDeadline(withValuesOf{life, admission.WithRequest(ctx, request)}, produceDeadline(q, p.requestSent))
	r, done, retains := s.produce.Produce(ctx, &p.producer, q)
	if q.Acks == 0 {
		defer cancel()
		<-done
		return nil, refusedSilently(r)
	}
	return &promise{Response: r, done: done, spare: !retains, request: request, cancel: cancel}, nil
}

// withValuesOf is a context with the lifetime of one context and the values of another.
type withValuesOf struct {
	context.Context
	values context.Context
}

// Value implements context.Context. The lifetime comes first, because package context finds the cause of
// its end in this way.
func (c withValuesOf) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.values.Value(key)
}

// refusedSilently returns an error if something was refused.
func refusedSilently(r *kmsg.ProduceResponse) error {
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			if r.Topics[i].Partitions[j].ErrorCode != errcode.None {
				return errSilentProducer
			}
		}
	}
	return nil
}

// mayProduce reports whether a caller may produce to any topic.
func mayProduce(c *identity.Caller) bool {
	return c.Admin || c.Access&(identity.Insert|identity.Produce) != 0
}
