package kafkajudge

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// verdict is what one judge has read so far. Safe for concurrent use.
type verdict struct {
	judge string

	// mu guards what follows.
	mu         sync.Mutex
	partitions map[int]*progress
	keys       map[string]int // how often each was read
	faults     []string
}

// progress is a judge's place in a partition.
type progress struct {
	next int64 // offset
	read int64 // everything before it was
	// where it may go back to: the last commit that was acknowledged, and those tried since
	returns []int64
	resets  bool // it may begin anew
}

func newVerdict(judge string) *verdict {
	return &verdict{judge: judge, partitions: make(map[int]*progress), keys: make(map[string]int)}
}

// hear takes in a line of the judge.
func (v *verdict) hear(line string) {
	var what, key string
	var partition int
	var offset int64
	// only records have a key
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
		v.faults = append(v.faults, fmt.Sprintf("the judge says %q", line))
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

// lose takes in that the cluster is about to be restored. kafka-python makes no use of epochs: for
// an offset that is out of range then, also in a late answer, it follows its reset policy.
func (v *verdict) lose() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range v.partitions {
		p.resets = v.judge == "kafka-python"
	}
}

// restore takes in that a partition ends at an offset now, where its group had committed another
// one.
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

// report fails the test with what was wrong.
func (v *verdict) report(t *testing.T) {
	t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	again := 0
	for _, n := range v.keys {
		again += n - 1
	}
	t.Logf("%s: %d records, %d of them again after joining its group again", v.judge, len(v.keys), again)
	if len(v.faults) > 0 {
		t.Errorf("%s: %d faults\n%s", v.judge, len(v.faults), strings.Join(v.faults[:min(len(v.faults), 10)], "\n"))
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
		// whether the commit was stored is not known
		{"record 0 0 a,committing 0 1,record 0 1 b,record 0 0 a", false},
	} {
		v := newVerdict("a test")
		for line := range strings.SplitSeq(c.lines, ",") {
			v.hear(line)
		}
		if got := len(v.faults) > 0; got != c.fault {
			t.Errorf("%s: %v", c.lines, v.faults)
		}
	}
}
