package check

import (
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/test/chaos/history"
)

// Limits holds the maximum allowed write pauses.
type Limits struct {
	Failover time.Duration // during a fault that leaves a majority available
	Heal     time.Duration // after the end of any fault
}

// Fault is the time interval of a fault. Times are nanoseconds on the history's clock.
type Fault struct {
	Name     string `json:"name"`
	Began    int64  `json:"began"`
	Ended    int64  `json:"ended"`
	Majority bool   `json:"majority"` // a majority was available throughout
}

// Resumed returns the time from after until every table had acknowledged a write that began at or
// after that time. Tables that acknowledged no such write are returned in missing.
func Resumed(ops []history.Op, after int64, tables ...string) (took time.Duration, missing []string) {
	for _, table := range tables {
		first := int64(history.Never)
		for i := range ops {
			op := &ops[i]
			if op.Table == table && op.Kind.Writes() && op.Outcome == history.OK && op.Invoke >= after {
				first = min(first, op.Return)
			}
		}
		if first == history.Never {
			missing = append(missing, table)
			continue
		}
		took = max(took, time.Duration(first-after))
	}
	return took, missing
}

// LongestPause returns the longest interval between from and to in which one of the tables
// acknowledged no write, and the name of that table. A pause begins only when a write to the table
// is pending, because the writers choose their tables at random.
func LongestPause(ops []history.Op, from, to int64, tables ...string) (pause time.Duration, where string) {
	for _, table := range tables {
		moments := []int64{from, to}
		for i := range ops {
			op := &ops[i]
			if op.Table == table && op.Kind.Writes() && op.Outcome == history.OK && op.Return > from && op.Return < to {
				moments = append(moments, op.Return)
			}
		}
		slices.Sort(moments)
		for i := range moments[1:] {
			if time.Duration(moments[i+1]-moments[i]) <= pause {
				continue
			}
			if gap := time.Duration(moments[i+1] - firstPending(ops, table, moments[i], moments[i+1])); gap > pause {
				pause, where = gap, table
			}
		}
	}
	return pause, where
}

// firstPending returns the first moment between from and to at which a write to table was pending,
// or from if there was none. It ignores writes that the server has answered with a version
// conflict.
func firstPending(ops []history.Op, table string, from, to int64) int64 {
	first := to
	for i := range ops {
		op := &ops[i]
		if op.Table == table && op.Kind.Writes() && op.Return > from && op.Code != "version_conflict" {
			first = min(first, op.Invoke)
		}
	}
	if first == to {
		return from
	}
	return max(first, from)
}

// Liveness checks the write pauses during a fault that leaves a majority available, and after any
// fault.
func Liveness(ops []history.Op, fault Fault, most Limits, tables ...string) []Violation {
	var f findings
	if pause, table := LongestPause(ops, fault.Began, fault.Ended, tables...); fault.Majority && pause > most.Failover {
		f.add("write availability", "%s: no write on %s for %v, at most %v are allowed", fault.Name, table, pause.Round(time.Millisecond), most.Failover)
	}
	took, missing := Resumed(ops, fault.Ended, tables...)
	if len(missing) > 0 {
		f.add("write availability", "%s: no write was acknowledged after it ended on %v", fault.Name, missing)
	} else if took > most.Heal {
		f.add("write availability", "%s: the first write after it ended took %v, at most %v are allowed", fault.Name, took.Round(time.Millisecond), most.Heal)
	}
	return f.done()
}

// Usage describes the resources that a server process holds.
type Usage struct {
	Files      int   `json:"files"`    // descriptors other than those of segments
	Segments   int   `json:"segments"` // open segment files of the Raft group that has the most
	Goroutines int   `json:"goroutines"`
	Resident   int64 `json:"resident"` // bytes
}

func (u Usage) String() string {
	return fmt.Sprintf("%d files, up to %d segments per group, %d goroutines, %d MiB", u.Files, u.Segments, u.Goroutines, u.Resident>>20)
}

// maxSegments limits the open segment files of a Raft group. A group caches 256, and closes any
// excess gradually.
const maxSegments = 300

// The allowed growth in the resources of a server that is idle again. The Go runtime releases
// memory with a delay.
const (
	moreFiles      = 200
	moreGoroutines = 100
	moreResident   = 512 << 20
)

// Resources checks that an idle server holds about the same resources as before the load.
func Resources(node int, before, after Usage) []Violation {
	var f findings
	if after.Files > before.Files+moreFiles || after.Segments > maxSegments ||
		after.Goroutines > before.Goroutines+moreGoroutines || after.Resident > before.Resident+moreResident {
		f.add("resources", "node %d holds %s, before the load %s", node, after, before)
	}
	return f.done()
}
