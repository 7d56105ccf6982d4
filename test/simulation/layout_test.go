package simulation

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// layout is how a round's cluster is set up at its start.
type layout struct {
	voters       int
	readReplicas int
	groups       int
	solo         bool // the only node has no network
	placed       bool // the groups after the first are on some of the nodes, and move

	tables        []tableKind
	partitions    int
	retention     bool // flushed changes soon leave the log
	eviction      bool // flushed events soon leave the log and the state
	spreadTables  bool
	smallTable    int // rows up to which scans do without DuckDB
	segmentBytes  int64
	bufferBytes   int // of a subscriber
	checkpoint    time.Duration
	latency       time.Duration
	hiddenPercent int
	restore       bool // the round ends with the restore of a backup
}

// soloLayout is the simplest one, for fixed scenarios.
var soloLayout = layout{
	voters: 1, groups: 1, solo: true, tables: []tableKind{sharedTable}, partitions: 2, spreadTables: true,
	smallTable: 1000, latency: time.Millisecond,
}

func drawLayout(rng *rand.Rand) layout {
	l := layout{
		voters:        oneOf(rng, 1, 1, 2, 3, 3, 3),
		readReplicas:  oneOf(rng, 0, 0, 1),
		groups:        oneOf(rng, 1, 2, 3),
		tables:        []tableKind{sharedTable},
		partitions:    oneOf(rng, 1, 2, 4),
		retention:     rng.IntN(3) == 0,
		eviction:      rng.IntN(2) == 0,
		spreadTables:  rng.IntN(4) > 0,
		smallTable:    oneOf(rng, 0, 1000, 1000),
		segmentBytes:  oneOf[int64](rng, 16<<10, 1<<20),
		bufferBytes:   oneOf(rng, 4<<10, 1<<20),
		checkpoint:    oneOf(rng, time.Second, 5*time.Second),
		latency:       oneOf(rng, 2*time.Millisecond, 10*time.Millisecond, 40*time.Millisecond),
		hiddenPercent: oneOf(rng, 0, 1, 5),
		restore:       rng.IntN(4) == 0,
	}
	l.solo = l.voters+l.readReplicas == 1 && rng.IntN(2) == 0
	for _, kind := range []tableKind{userTable, streamTable, eventTable} {
		if rng.IntN(2) == 0 {
			l.tables = append(l.tables, kind)
		}
	}
	l.placed = l.voters > 1 && l.groups > 1 && rng.IntN(3) > 0
	return l
}

func (l layout) String() string {
	return fmt.Sprintf("voters %d, read replicas %d, groups %d, placed %v, tables %v", l.voters, l.readReplicas, l.groups, l.placed, l.tables)
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func upTo(rng *rand.Rand, d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }
