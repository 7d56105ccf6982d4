package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) deleteGroupsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DeleteGroups", min: 0, max: 2,
		layout: "[str]",
	}, kmsg.NewPtrDeleteGroupsRequest, s.serveDeleteGroups)
}

func (s *Server) serveDeleteGroups(ctx context.Context, _ *peer, q *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDeleteGroupsResponse()
	for _, id := range q.Groups {
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode = id, s.deleteGroup(ctx, id)
		r.Groups = append(r.Groups, g)
	}
	return r, nil
}

// deleteGroup forgets the offsets of a group without members.
func (s *Server) deleteGroup(ctx context.Context, id string) errcode.Code {
	if !validGroupID(id) {
		return errcode.InvalidGroupID
	}
	if code := s.coordinate(ctx); code != errcode.None {
		return code
	}
	if s.catchUp(ctx) != errcode.None { // what it does not find may have been committed elsewhere
		return errcode.CoordinatorNotAvailable
	}
	if code := s.expireConsumers(ctx, id); code != errcode.None {
		return code
	}
	if s.groups.occupied(id) {
		return errcode.NonEmptyGroup
	}
	removed, err := s.removeOffsets(ctx, id, func(topicPartition) bool { return true })
	if err == nil && removed == 0 {
		return errcode.GroupIDNotFound
	}
	return s.outcome(id, err)
}
