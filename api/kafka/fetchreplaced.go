package kafka

import (
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/materializer/catalog"
)

// watchCatalog makes each change of the catalog wake the waiting fetches.
func (s *Server) watchCatalog() {
	s.nextCatalog.Store(new(make(chan struct{})))
	s.o.Materializer.OnCatalogChange(func(*catalog.Catalog) { close(*s.nextCatalog.Swap(new(make(chan struct{})))) })
}

// replacedIn reports whether the topic that the slot has read was dropped or renamed. Its name may now
// belong to another topic.
func (slot *fetchSlot) replacedIn(all *topics) bool {
	t := all.topic(slot.topic)
	return slot.topicID != topicID{} && (t == nil || t.id != slot.topicID)
}

// failReplaced gives an error to the open partitions whose topic was dropped or renamed.
func (f *fetcher) failReplaced() {
	all := f.s.currentTopics()
	for _, p := range f.partitions {
		if p.slot.replacedIn(all) {
			p.failReplaced()
		}
	}
}

// failReplaced reports the topic as unknown. The next request looks up the name again.
func (p *fetchPartition) failReplaced() {
	p.topic, p.batch, p.code, p.replaced = nil, nil, errcode.UnknownTopicOrPartition, true
	p.slot.topicID = topicID{}
}

// followCatalog checks all partitions after a change of the catalog, including the idle ones.
func (f *fetcher) followCatalog() {
	f.nextCatalog = *f.s.nextCatalog.Load()
	f.failReplaced()
	all := f.s.currentTopics()
	for _, slot := range f.set.slots {
		if slot.replacedIn(all) {
			f.set.mark(slot)
		}
	}
}
