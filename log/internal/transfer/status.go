package transfer

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/types"
)

// How often the progress of a transfer is reported to NotReady, and logged.
const (
	reportEvery = 250 * time.Millisecond
	logEvery    = 10 * time.Second
)

// Status reports the progress of the replicas that a node receives. Safe for concurrent use.
type Status struct {
	Groups   int // of the node
	Clock    clock.Clock
	Logger   *slog.Logger
	NotReady *readiness.Reasons
	Metrics  *metrics.Metrics
	// Optional reports whether the node is ready without a group. It may be nil.
	Optional func(types.GroupID) bool

	mu               sync.Mutex
	groups           map[types.GroupID]*transferState
	reported, logged time.Time
}

type transferState struct {
	from           types.NodeID
	total, missing int64 // bytes of the transfer
	stored         int64 // bytes by which state and data files will grow
	refused        error // why it does not begin
	complete       bool
}

func mebibytes(n int64) int64 { return (n + 1<<20 - 1) >> 20 }

func (s *transferState) String() string {
	switch {
	case s.refused != nil:
		return s.refused.Error()
	case s.complete:
		return fmt.Sprintf("installing a replica of %d MiB from node %d", mebibytes(s.total), s.from)
	}
	return fmt.Sprintf("receiving a replica from node %d: %d of %d MiB", s.from, (s.total-s.missing)>>20, mebibytes(s.total))
}

// begin notes an offer of which some bytes are missing.
func (t *Status) begin(id types.GroupID, o *offer, missing, stored int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if before := t.groups[id]; before == nil || before.refused == nil {
		t.logged = time.Time{}
	}
	if t.groups == nil {
		t.groups = make(map[types.GroupID]*transferState)
	}
	t.groups[id] = &transferState{from: o.From.Node(), total: o.bytes(), missing: missing, stored: stored}
	t.reported = time.Time{}
}

// Active reports whether a replica is being received, or was refused.
func (t *Status) Active() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.groups) > 0
}

// Of describes the transfer of a group, or returns "" if there is none.
func (t *Status) Of(id types.GroupID) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.groups[id]; s != nil {
		return s.String()
	}
	return ""
}

// need returns how much disk space all transfers still take.
func (t *Status) need() (sum int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.groups {
		sum += s.missing + s.stored
	}
	return sum
}

func (t *Status) refuse(id types.GroupID, why error) {
	t.change(id, true, func(s *transferState) { s.refused = why })
}

func (t *Status) advance(id types.GroupID, bytes int64) {
	t.Metrics.ReceivedBytes.Add(float64(bytes))
	t.change(id, false, func(s *transferState) { s.missing = max(s.missing-bytes, 0) })
}

func (t *Status) received(id types.GroupID) {
	t.change(id, true, func(s *transferState) { s.missing, s.complete, t.logged = 0, true, time.Time{} })
}

// End forgets the transfer of a group.
func (t *Status) End(id types.GroupID) {
	t.change(id, true, func(*transferState) { delete(t.groups, id) })
}

// change calls f if the group has a transfer, and reports the result if it is urgent or due.
func (t *Status) change(id types.GroupID, urgent bool, f func(*transferState)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[id]
	if s == nil {
		return
	}
	f(s)
	now := t.Clock.Now()
	if !urgent && now.Sub(t.reported).Abs() < reportEvery {
		return
	}
	t.reported = now
	status, needed := t.statusLocked()
	if needed {
		t.NotReady.Set("transfer", "%s", status)
	} else {
		t.NotReady.Clear("transfer")
	}
	if status == "" || now.Sub(t.logged).Abs() < logEvery {
		return
	}
	t.logged = now
	if s.refused != nil {
		t.Logger.Error("a replica cannot be received", "status", status)
	} else {
		t.Logger.Info("transfer of a replica", "status", status)
	}
}

// statusLocked describes all transfers, and updates the metric. needed is false if all are optional.
func (t *Status) statusLocked() (_ string, needed bool) {
	var parts []string
	missing := int64(0)
	for _, id := range slices.Sorted(maps.Keys(t.groups)) {
		text := t.groups[id].String()
		if t.Groups > 1 || id > 1 {
			text = fmt.Sprintf("group %d: %s", id, text)
		}
		parts = append(parts, text)
		missing += t.groups[id].missing
		needed = needed || t.Optional == nil || !t.Optional(id)
	}
	t.Metrics.MissingBytes.Set(float64(missing))
	return strings.Join(parts, "; "), needed
}
