package kafka

import (
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/log"
)

// watchDrops makes each dropped table wake the waiting fetches. The log would do so only when it removes
// the table's segments.
func (s *Server) watchDrops() {
	s.nextDrop.Store(new(make(chan struct{})))
	s.o.Materializer.OnDrop(func(log.TableID) { close(*s.nextDrop.Swap(new(make(chan struct{})))) })
}

// failDropped gives an error to the partitions whose table was dropped during the request, even if a
// new table has the same name.
func (f *fetcher) failDropped() {
	f.nextDrop = *f.s.nextDrop.Load()
	topics := f.s.currentTopics()
	for _, p := range f.partitions {
		if p.topic != nil && topics.withID(p.topic.id) == nil {
			p.topic, p.batch, p.code, p.dropped = nil, nil, errcode.UnknownTopicOrPartition, true
		}
	}
}
