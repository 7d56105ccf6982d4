package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) syncGroupKey() (apiKey, error) {
	return newKey(keySpec{
		name: "SyncGroup", min: 0, max: 5,
		layout: "str i32 str v3:nstr v5:nstr v5:nstr (str bytes)",
	}, kmsg.NewPtrSyncGroupRequest, s.serveSyncGroup)
}

func (s *Server) serveSyncGroup(ctx context.Context, _ *peer, q *kmsg.SyncGroupRequest) (kmsg.Response, error) {
	if code := s.coordinate(ctx); code != errcode.None {
		return syncFailed(code), nil
	}
	if g, _ := s.groups.consumers(q.Group, false); g != nil {
		return s.syncNewer(g, q), nil
	}
	r := s.groups.sync(ctx, q)
	if r.ErrorCode == errcode.None {
		if code := s.saveGroup(ctx, q.Group); code != errcode.None {
			return syncFailed(code), nil
		}
	}
	return r, nil
}
