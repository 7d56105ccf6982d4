package drafting

import (
	"sync/atomic"

	"github.com/google/uuid"
	"github.com/oklog/ulid/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// The layout of a snowflake ID is the same as Twitter's: 41 bits of milliseconds since
// snowflakeEpoch, 10 bits for the node, and 12 bits for the sequence number.
const (
	snowflakeEpoch    = 1_704_067_200_000 // 2024-01-01 UTC, in ms
	snowflakeNodeBits = 10
	snowflakeSeqBits  = 12
)

// IDs generates values for ID defaults. One instance serves a whole node. It is safe for concurrent
// use.
type IDs struct {
	// Counters must be set before a row is drafted that needs a sequence.
	Counters Counters
	// Keys must be set before a row is drafted that has a char(n) key from an earlier release.
	Keys StoredKeys

	node int64
	last atomic.Int64 // milliseconds << snowflakeSeqBits | sequence of the newest ID
}

// NewIDs returns the generator for a node. The low 10 bits of node must be unique within the
// cluster.
func NewIDs(node uint64) *IDs {
	return &IDs{node: int64(node & (1<<snowflakeNodeBits - 1))}
}

// Snowflake returns an ID that is greater than all previous IDs from this generator. now is in
// microseconds. If the 4096 IDs of a millisecond are exhausted or the clock moves backward, IDs run
// ahead of the clock instead of repeating.
func (g *IDs) Snowflake(now int64) int64 {
	floor := (now/1000 - snowflakeEpoch) << snowflakeSeqBits
	for {
		last := g.last.Load()
		next := max(last+1, floor)
		if g.last.CompareAndSwap(last, next) {
			ms, seq := next>>snowflakeSeqBits, next&(1<<snowflakeSeqBits-1)
			return ms<<(snowflakeNodeBits+snowflakeSeqBits) | g.node<<snowflakeSeqBits | seq
		}
	}
}

// SnowflakeTime returns the time at which a snowflake ID was generated, in microseconds.
func SnowflakeTime(id int64) int64 {
	return (id>>(snowflakeNodeBits+snowflakeSeqBits) + snowflakeEpoch) * 1000
}

// UUIDv7 returns a random ID that sorts by creation time (RFC 9562).
func (g *IDs) UUIDv7() (datum.Value, error) {
	u, err := uuid.NewV7()
	return datum.UUIDOf(u), err
}

// ULID returns a sortable random ID as a string of 26 characters.
func (g *IDs) ULID() datum.Value { return datum.TextOf(ulid.Make().String()) }
