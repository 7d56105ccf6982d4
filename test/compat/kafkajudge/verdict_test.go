package kafkajudge

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// verdict tracks the records that one checker has read. It is safe for concurrent use.
type verdict struct {
	checker string

	// mu guards the following fields.
	mu         sync.Mutex
	partitions map[int]*progress
	keys       map[string]int // number of reads by key
	faults     []string
}

// progress is a checker's position in a partition.
type progress struct {
	next int64 // next expected offset
	read int64 // all earlier offsets have been read
	// returns holds the offsets to which the checker may rewind: the last acknowledged commit, and
	// the commits attempted since.
	returns []int64
	resets  bool // the checker may restart at offset 0
}

func newVerdict(checker string) *verdict {
	return &verdict{checker: checker, partitions: make(map[int]*progress), keys: make(map[string]int)}
}

// observe processes one line of the checker's output.
func (v *verdict) observe(line string) {
	var what, key string
	var partition int
	var offset int64
	// Only records have a key.
	_, _ = fmt.Sscanf(line, "%s %d %d %s", &what, &partition, &offset, &key)
	v.mu.Lock()
	defer v.mu.Unlock()
	p := v.at(partition)
	switch what {
	case "record":
		v.keys[key]++
		back := offset <= p.read && slices.Contains(p.returns, offset) || offset == 0 && p.resets
		if offset != p.next && !back {
			v.faults = append(v.faults, fmt.Sprintf("partition %d: offset %d (key %s) comes where %d is next; it may go back to %v",
				partition, offset, key, p.next, p.returns))
		}
		p.next = offset + 1
		p.read = max(p.read, p.next)
	case "committing":
		p.returns = append(p.returns, offset)
	case "committed":
		p.returns = []int64{offset}
	default:
		v.faults = append(v.faults, fmt.Sprintf("the checker says %q", line))
	}
}

func (v *verdict) at(partition int) *progress {
	p := v.partitions[partition]
	if p == nil {
		p = &progress{returns: []int64{0}}
		v.partitions[partition] = p
	}
	return p
}

// expectRestore records that the cluster is about to be restored. kafka-python does not use leader
// epochs, so it applies its reset policy if an offset is then out of range, even in a late
// response.
func (v *verdict) expectRestore() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range v.partitions {
		p.resets = v.checker == "kafka-python"
	}
}

// restore records a partition's end offset and its group's committed offset after a restore.
func (v *verdict) restore(partition int, end, committed int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := v.at(partition)
	p.next, p.read, p.returns = min(p.next, end), min(p.read, end), []int64{committed}
}

// done reports whether all of the keys were read, and everything is committed.
func (v *verdict) done(keys []string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, key := range keys {
		if v.keys[key] == 0 {
			return false
		}
	}
	for _, p := range v.partitions {
		if !slices.Equal(p.returns, []int64{p.next}) {
			return false
		}
	}
	return true
}

func (v *verdict) String() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	var s strings.Builder
	fmt.Fprintf(&s, "%d read", len(v.keys))
	for partition, p := range v.partitions {
		fmt.Fprintf(&s, "; partition %d: %d is next, committed %v", partition, p.next, p.returns)
	}
	return s.String()
}

// report fails the test if there were violations.
func (v *verdict) report(t *testing.T) {
	t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	again := 0
	for _, n := range v.keys {
		again += n - 1
	}
	t.Logf("%s: %d records, %d of them again after joining its group again", v.checker, len(v.keys), again)
	if len(v.faults) > 0 {
		t.Errorf("%s: %d faults\n%s", v.checker, len(v.faults), strings.Join(v.faults[:min(len(v.faults), 10)], "\n"))
	}
}

func TestVerdict(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		lines string
		fault bool
	}{
		{"record 0 0 a,record 0 1 b,record 1 0 c", false},
		{"record 0 1 b", true},
		{"record 0 0 a,record 0 2 c", true},
		{"record 0 0 a,committing 0 1,committed 0 1,record 0 1 b,record 0 1 b", false},
		{"record 0 0 a,committing 0 1,committed 0 1,record 0 1 b,record 0 0 a", true},
		// The outcome of the commit is unknown.
		{"record 0 0 a,committing 0 1,record 0 1 b,record 0 0 a", false},
	} {
		v := newVerdict("a test")
		for line := range strings.SplitSeq(c.lines, ",") {
			v.observe(line)
		}
		if got := len(v.faults) > 0; got != c.fault {
			t.Errorf("%s: %v", c.lines, v.faults)
		}
	}
}
