package kafka

import (
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Versions below 3 are advertised for librdkafka's sake, which does not compress without them.
func (s *Server) produceKey() (apiKey, error) {
	return newKey(keySpec{
		name: "Produce", min: 0, max: 12,
		layout: "v3:nstr i16 i32 (str (i32 nbytes))",
	}, kmsg.NewPtrProduceRequest, s.serveProduce)
}

// produceCode is the key of the only requests that carry records.
const produceCode = 0

// recordBatchVersion is the first version whose records are batches.
const recordBatchVersion = 3

// errSilentProducer ends the connection of a producer that wants no responses and whose records
// were refused: it learns in no other way.
var errSilentProducer = errors.New("records without acknowledgement were refused")

// serveProduce appends batches. Whatever acknowledgement the client wants, a majority has them
// first; one that wants none gets no response.
//
// The next requests of the connection are taken meanwhile, so that a producer need not wait for the
// disk each time.
func (s *Server) serveProduce(ctx context.Context, client *peer, q *kmsg.ProduceRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrProduceResponse()
	turn := client.produceOrder.next()
	topics := s.topicsFor(ctx, identity.Produce)
	var writes sync.WaitGroup
	rows := false // some records are rows of a table, which may keep parts of the request
	for i := range q.Topics {
		t := kmsg.NewProduceResponseTopic()
		t.Topic = q.Topics[i].Topic
		t.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(q.Topics[i].Partitions))
		found, code := topics.find(t.Topic)
		if code == errcode.None && !topics.mayProduce(found, 0) {
			code = errcode.TopicAuthorization
		}
		for j := range q.Topics[i].Partitions {
			p := produced{
				server: s, topic: found, sentTo: t.Topic, q: q, part: &q.Topics[i].Partitions[j],
				turn: turn, memory: &client.produceOrder.memory,
			}
			t.Partitions[j] = kmsg.NewProduceResponseTopicPartition()
			to := &t.Partitions[j]
			to.Partition, to.BaseOffset, to.ErrorCode = p.part.Partition, -1, code
			if code == errcode.None {
				rows = rows || !found.made()
				queued := turn.batch()
				writes.Go(func() {
					defer queued()
					p.queued = queued
					p.write(ctx, to)
				})
			}
		}
		r.Topics = append(r.Topics, t)
	}
	turn.announced()
	go func() {
		writes.Wait()
		turn.end()
	}()
	if q.Acks == 0 {
		<-turn.done
		return nil, refusedSilently(r)
	}
	return &promise{Response: r, done: turn.done, spare: !rows}, nil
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
