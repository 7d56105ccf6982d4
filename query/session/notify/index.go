package notify

import (
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/log"
)

// maxIndexed is the number of records after which an index starts again.
const maxIndexed = 4096

// channelSet is a Bloom filter of channels.
type channelSet [16]uint64

func (s *channelSet) add(channel string) {
	bit := xxhash.Sum64String(channel) % uint64(64*len(s))
	s[bit/64] |= 1 << (bit % 64)
}

func (s *channelSet) mayOverlap(other *channelSet) bool {
	for i := range s {
		if s[i]&other[i] != 0 {
			return true
		}
	}
	return false
}

// index has the channels of recent records, so that a node reads a record once for all listeners that it
// does not concern. It keeps no payloads, which a purge would have to erase.
type index struct {
	mu       sync.Mutex // held during a read, which the other listeners would otherwise repeat
	channels map[recordID]*channelSet
}

type recordID struct {
	group  int
	offset log.Offset
}

// mayConcern reports whether a record may have one of some channels. It is true if the record is unreadable.
func (b *Bus) mayConcern(id recordID, wanted *channelSet) bool {
	x := &b.index
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.channels[id] == nil {
		if x.channels == nil || len(x.channels) > maxIndexed {
			x.channels = map[recordID]*channelSet{}
		}
		records, _ := b.read(id) // the listener's own read reports the error
		for _, r := range records {
			x.channels[recordID{id.group, r.Offset}] = channelsOf(r.messages)
		}
	}
	return x.channels[id] == nil || x.channels[id].mayOverlap(wanted)
}

func channelsOf(messages string) *channelSet {
	all, isChannel := new(channelSet), true
	for part := range strings.SplitSeq(messages, separator) {
		if isChannel && part != "" {
			all.add(part)
		}
		isChannel = !isChannel
	}
	return all
}
