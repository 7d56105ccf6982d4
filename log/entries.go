package log

import (
	"slices"
	"sync"

	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/raftstore"
)

// Entry is a committed Raft entry.
type Entry = entry.Committed

// ErrCompacted reports that an entry is no longer in this node's Raft log.
var ErrCompacted = raftstore.ErrCompacted

// TimeOf returns the time at which an entry was proposed, in microseconds UTC.
func TimeOf(e Entry) (int64, error) {
	var decoded entry.Entry
	err := entry.Decode(e.Data, &decoded)
	return decoded.Timestamp, err
}

// Entries returns a few MiB of the entries of a group that follow after, and the last index that it
// has read, which is at most to. This node must have applied to. Raft's own entries are omitted, and
// spooled batches are included. The caller must not modify the data.
func (l *Log) Entries(id GroupID, after, to Index) ([]Entry, Index, error) {
	entries, last, err := l.raftStore.Commands(uint64(id), uint64(after)+1, uint64(to)+1)
	return entries, Index(last), err
}

// KeepFrom lets the Raft logs remove the entries before p. See Options.KeepBytes.
func (l *Log) KeepFrom(p Position) {
	for _, g := range l.groups() {
		g.kept.mu.Lock()
		g.kept.from = p.Part(g.id).Index
		g.kept.mu.Unlock()
	}
}

// KeepLimit returns how many bytes may be kept for an archive now: Options.KeepBytes, or less if that
// would be more than a quarter of the space that is left for writes.
func (l *Log) KeepLimit() int64 {
	const least = 1 << 20
	free := l.space.Free()
	if free < 0 {
		return l.options.KeepBytes
	}
	return min(l.options.KeepBytes, max(least, (free-int64(l.options.MinFreeBytes))/4))
}

// keptEntries tracks the entries that a Raft log keeps only for an archive.
type keptEntries struct {
	mu    sync.Mutex
	from  Index
	spans []keptSpan // ascending
}

// keptSpan describes the entries between two snapshots.
type keptSpan struct {
	last  Index
	bytes int64
}

// noteKept records the size of the entries that precede a snapshot.
func (g *group) noteKept() {
	logged := &g.replica.Logged
	if entries := int64(logged.Entries.Load()); entries > 0 && g.log.options.KeepBytes > 0 {
		g.kept.mu.Lock()
		defer g.kept.mu.Unlock()
		g.kept.spans = append(g.kept.spans, keptSpan{last: g.store.Applied(), bytes: logged.Bytes.Load() + entries*raftstore.EntryOverhead})
	}
}

// removable implements raftstore.Group.Removable.
func (g *group) removable(index uint64) uint64 {
	k := &g.kept
	k.mu.Lock()
	defer k.mu.Unlock()
	k.spans = slices.DeleteFunc(k.spans, func(s keptSpan) bool { return s.last <= k.from })
	var bytes int64
	for _, s := range k.spans {
		bytes += s.bytes
	}
	if bytes > g.log.KeepLimit()/int64(len(g.log.groups())) || g.log.space.Full() {
		if bytes > 0 {
			g.log.options.Logger.Warn("removing log entries that the archive lacks, to save disk space", "group", g.id, "bytes", bytes)
		}
		k.spans = nil
		return index
	}
	return min(index, uint64(max(k.from, 1))-1)
}
