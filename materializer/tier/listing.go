package tier

import (
	"maps"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Listing has the segments of a topic by partition, in order. It is immutable.
type Listing = map[log.PartitionID][]manifest.Segment

// Listings caches the Listing of each topic. The zero value is ready, and it is safe for concurrent use.
type Listings struct {
	mu      sync.Mutex
	byTable map[log.TableID]cachedListing
}

type cachedListing struct {
	version  int64
	segments Listing
}

// Of returns the segments that a topic has in v.
func (l *Listings) Of(v *materializer.View, t log.TableID) (Listing, error) {
	version, err := manifest.Version(v, t)
	if err != nil || version == 0 {
		return nil, err
	}
	l.mu.Lock()
	known := l.byTable[t]
	l.mu.Unlock()
	if known.version == version {
		return known.segments, nil
	}
	segments, err := manifest.Segments(v, t)
	if err == nil && version > known.version {
		l.put(v.Catalog(), t, cachedListing{version, segments})
	}
	return segments, err
}

func (l *Listings) put(c *catalog.Catalog, t log.TableID, listing cachedListing) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byTable == nil {
		l.byTable = map[log.TableID]cachedListing{}
	}
	if _, known := l.byTable[t]; !known {
		maps.DeleteFunc(l.byTable, func(id log.TableID, _ cachedListing) bool { return c.WasDropped(id) })
	}
	l.byTable[t] = listing
}

// Reachable returns the segments of a partition whose log begins at start. If there is a gap between them
// and the log, consumers must not read them, and it returns none.
func Reachable(segments []manifest.Segment, start log.Offset) []manifest.Segment {
	if manifest.SegmentsEnd(segments) < start {
		return nil
	}
	return segments
}
