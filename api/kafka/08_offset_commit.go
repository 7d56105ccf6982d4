package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Version 9 is used by the consumer protocol, in which the generation is the member epoch.
func (s *Server) offsetCommitKey() (apiKey, error) {
	return newKey(keySpec{
		name: "OffsetCommit", min: 2, max: 9,
		layout: "str v1:i32 v1:str v7:nstr v2-4:i64 (str (i32 i64 v1-1:i64 v6:i32 nstr))",
	}, kmsg.NewPtrOffsetCommitRequest, s.serveOffsetCommit)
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
