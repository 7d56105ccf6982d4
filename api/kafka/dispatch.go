package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/security/identity"
)

// handle answers a request if its caller has the key's access and may use the groups and the
// transactional id that it is about, and refuses it otherwise.
func (s *Server) handle(ctx context.Context, k *apiKey, p *peer, q kmsg.Request) (kmsg.Response, error) {
	if identity.Require(ctx, k.access) != nil {
		return s.refuse(p, q)
	}
	ctx, may := s.acls.Authorize(ctx, q)
	if !may {
		return s.refuse(p, q)
	}
	return k.serve(ctx, p, q)
}

// refuse answers a request whose caller may not make it: with the protocol's error code at the top
// and for everything that the request names, wherever the response has a place for it.
func (s *Server) refuse(p *peer, q kmsg.Request) (kmsg.Response, error) {
	if produce, ok := q.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
		return nil, errSilentProducer
	}
	if fetch, ok := q.(*kmsg.FetchRequest); ok {
		return protocol.FetchRefusal(fetch), nil
	}
	r := protocol.Refusal(q, protocol.AuthorizationCode(q))
	switch r := r.(type) {
	case *kmsg.MetadataResponse: // a client that knows no brokers does not go on
		s.node.FillMetadata(p.local, r)
	case *kmsg.DescribeLogDirsResponse: // the first versions have an error in each folder alone
		r.Dirs = []kmsg.DescribeLogDirsResponseDir{{ErrorCode: r.ErrorCode}}
	}
	return r, nil
}

// produceCode is the key of the only requests that carry records.
const produceCode = 0

// syncGroupCode is the key of the request that carries the assignments of all members of a group.
const syncGroupCode = 14

func (s *Server) serveFetch(ctx context.Context, p *peer, q *kmsg.FetchRequest) (kmsg.Response, error) {
	limited := s.limitFetch(ctx, q)
	r, sent, err := s.fetch.Fetch(ctx, &p.consumer, q)
	p.sent = sent
	if err == nil && limited {
		p.wait = s.countFetched(ctx, r)
	}
	return r, err
}

// offsetCommitCode is the key whose requests a connection has several of in progress.
const offsetCommitCode = 8

// serveOffsetCommit responds when the offsets are as durable as any other write.
func (s *Server) serveOffsetCommit(ctx context.Context, _ *peer, q *kmsg.OffsetCommitRequest) (kmsg.Response, error) {
	r, done := s.groups.CommitOffsets(ctx, q)
	if done == nil {
		return r, nil
	}
	return &promise{Response: r, done: done}, nil
}

func (s *Server) serveDescribeSCRAM(_ context.Context, _ *peer, q *kmsg.DescribeUserSCRAMCredentialsRequest) (kmsg.Response, error) {
	return s.security.DescribeUserSCRAMCredentials(q)
}
