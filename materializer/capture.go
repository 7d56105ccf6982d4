package materializer

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// Capture is the state of one Raft group right after the entry that has a marker. All replicas
// that expect the marker capture the same index, so their states can be compared.
type Capture struct {
	state *groupState
	key   string
	taken chan struct{}
	view  *groupView // valid once taken is closed, unless err is set
	err   error
}

// captures are those that a group expects, by the key of their marker.
type captures struct {
	mu       sync.Mutex // also guards view and err of each Capture
	expected map[string]*Capture
}

// ExpectCapture returns a Capture that is taken when its marker is applied. The caller closes it.
func (m *Materializer) ExpectCapture(group log.GroupID, id string) (*Capture, error) {
	if group < 1 || int(group) > len(m.groups()) {
		return nil, problem.New(problem.BadRequest, "there is no Raft group %d", group)
	}
	marker, err := m.Catalog().CaptureMarker(group, id)
	if err != nil {
		return nil, err
	}
	g := m.groups()[group-1]
	if err := g.require(); err != nil {
		return nil, err
	}
	c := &Capture{state: g, key: string(marker.Key), taken: make(chan struct{})}
	g.captures.mu.Lock()
	defer g.captures.mu.Unlock()
	if g.captures.expected == nil {
		g.captures.expected = map[string]*Capture{}
	}
	g.captures.expected[c.key] = c
	return c, nil
}

// captureFeature finds the markers of expected captures. It changes no state.
type captureFeature struct {
	apply.Base
	step *step
}

// Plan implements apply.Feature.
func (f *captureFeature) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	if isClusterTable(t) {
		f.noteMarker(m.Key)
	}
	return nil, nil
}

// noteMarker ends the step after this entry if a capture is expected at the marker with key.
func (f *captureFeature) noteMarker(key []byte) {
	s := f.step
	s.m.captures.mu.Lock()
	defer s.m.captures.mu.Unlock()
	if s.m.captures.expected[string(key)] != nil {
		s.markers = append(s.markers, string(key))
	}
}

// EndsHere implements log.SplitStep.
func (s *step) EndsHere() bool { return len(s.markers) > 0 || s.large.HasWorked() }

// takeCaptures takes the captures whose markers are in the step that was just committed.
func (m *groupState) takeCaptures(markers []string) {
	for _, key := range markers {
		m.captures.mu.Lock()
		if c := m.captures.expected[key]; c != nil {
			delete(m.captures.expected, key)
			m.mu.RLock()
			c.view, c.err = m.viewLocked()
			m.mu.RUnlock()
			close(c.taken)
		}
		m.captures.mu.Unlock()
	}
}

// Wait returns the index of the capture once it is taken.
func (c *Capture) Wait(ctx context.Context) (log.Index, error) {
	select {
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	case <-c.taken:
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.view.at.Index, nil
}

// Close releases the capture. It must be called once.
func (c *Capture) Close() error {
	c.state.captures.mu.Lock()
	defer c.state.captures.mu.Unlock()
	delete(c.state.captures.expected, c.key)
	if c.view == nil {
		return nil
	}
	return c.view.snapshot.Close()
}

// Digests yields the entries in the order of Partition and Key, after Wait has succeeded. It leaves
// out the checkpoint and the counters of idempotency keys, whose encodings depend on the release.
func (c *Capture) Digests() iter.Seq2[catalog.Digest, error] {
	return func(yield func(catalog.Digest, error) bool) {
		for _, name := range slices.Sorted(slices.Values(c.view.partitions())) {
			for e, err := range c.view.snapshot.Scan(name, storage.Range{}) {
				if err != nil {
					yield(catalog.Digest{}, fmt.Errorf("read %s: %w", name, err))
					return
				}
				if name == statekey.Meta && (e.Key[0] == statekey.MetaCheckpoint || e.Key[0] == statekey.MetaReplies) {
					continue
				}
				d := catalog.Digest{Partition: name, Key: string(e.Key), Sum: xxhash.Sum64(e.Value)}
				if d.IsOffset() {
					d.Sum, _ = binary.Uvarint(e.Value)
				}
				if !yield(d, nil) {
					return
				}
			}
		}
	}
}
