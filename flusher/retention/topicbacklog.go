package retention

import (
	"maps"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// passResult sums the passes over the partitions of a topic.
type passResult struct {
	read, freed int64 // bytes that were not yet compacted, and bytes that were removed
	unfinished  bool  // another pass was due as soon as they had ended
}

// topicBacklog describes a topic whose passes follow each other without a pause.
type topicBacklog struct {
	least      int64   // its smallest size after one of them, in bytes
	superseded float64 // the share of new bytes that the last one has removed
}

// backlogs holds the topics whose compaction is behind. It is safe for concurrent use.
type backlogs struct {
	mu     sync.Mutex
	topics map[log.TableID]topicBacklog
}

func (b *backlogs) update(id log.TableID, size int64, r passResult) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.topics == nil {
		b.topics = map[log.TableID]topicBacklog{}
	}
	if old, ok := b.topics[id]; ok {
		size = min(size, old.least)
	}
	b.topics[id] = topicBacklog{least: size, superseded: min(float64(r.freed)/float64(r.read), 1)}
}

// keep removes all other topics.
func (b *backlogs) keep(ids map[log.TableID]bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.topics, func(id log.TableID, _ topicBacklog) bool { return !ids[id] })
}

func (b *backlogs) exist() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.topics) > 0
}

func (b *backlogs) of(id log.TableID) (topicBacklog, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	backlog, ok := b.topics[id]
	return backlog, ok
}

// Growth estimates by how many bytes of superseded records t has grown since its compaction fell behind.
// It is 0 while the compaction keeps up. It may be called concurrently with Run.
//
// The size of the backlog itself would be the wrong measure. It is unknown after a restart, and it is
// large after a change of the topic's settings, although the writers are not too fast.
func (r *TopicCompactor) Growth(t *catalog.Table) float64 {
	backlog, ok := r.backlogs.of(t.ID)
	if !ok {
		return 0
	}
	return float64(max(r.size(t)-backlog.least, 0)) * backlog.superseded
}

// size returns the bytes of the batches of t on this node.
func (r *TopicCompactor) size(t *catalog.Table) (bytes int64) {
	for number := range t.Topic.Partitions {
		segments, _ := r.node.Log.Segments(t.BatchPartition(int32(number))) // a dropped topic has none
		for _, s := range segments {
			bytes += s.Bytes
		}
	}
	return bytes
}
