package mirror

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/service/connector"
)

const skipHint = "run ALTER MIRROR ... SKIP to continue with the records that the source has"

// position is the stored position of a mirror.
type position struct {
	Topic   string         `json:"topic"`          // see extent.id
	Offsets []int64        `json:"offsets"`        // of the next record in each partition of the source
	Last    map[int32]mark `json:"last,omitempty"` // the record before each offset, unless it was skipped
	// Current is when the mirror last had all records, in milliseconds.
	Current int64           `json:"current,omitempty"`
	Skipped uint64          `json:"skipped"`          // the epoch of the last SKIP that has had its effect
	Resume  map[int32]int64 `json:"resume,omitempty"` // the offsets at which a SKIP continues
}

// mark identifies a record, so that a source that has replaced it is detected.
type mark struct {
	Epoch int32  `json:"epoch"` // of its leader, by which Kafka locates a truncation
	Sum   uint32 `json:"sum"`   // a restored source can repeat its epochs
}

func markOf(r *kgo.Record) mark {
	sum := crc32.Update(uint32(millisOf(r)), crc32.IEEETable, r.Key)
	return mark{r.LeaderEpoch, crc32.Update(sum, crc32.IEEETable, r.Value)}
}

// startOf returns where the client begins to read a partition: at the last copied record, if the source has it.
func (c *copier) startOf(partition int32, e *extent) kgo.Offset {
	next := c.at.Offsets[partition]
	if last, ok := c.at.Last[partition]; ok && int(partition) < len(e.starts) {
		return kgo.NewOffset().At(max(next-1, e.starts[partition])).WithEpoch(last.Epoch)
	}
	return kgo.NewOffset().At(next)
}

// stopAtLoss stops the mirror, because the source has lost at least the copied records from an offset.
func (c *copier) stopAtLoss(ctx context.Context, partition int32, offset int64) error {
	return c.stopBefore(ctx, partition, offset, connector.Stopf(
		"the source has lost the record at offset %d of partition %d, which the mirror has copied", offset, partition).WithHint(skipHint))
}

// align gives the position an offset for each partition, and checks that the source has those offsets.
func (c *copier) align(ctx context.Context, e *extent) error {
	before, skips := fmt.Sprint(c.at), c.Restarts[0] > c.at.Skipped
	switch {
	case c.at.Topic == "":
		c.at.Offsets = slices.Clone(c.Starts)
	case c.at.Topic != e.id && skips:
		c.at = position{}
	case c.at.Topic != e.id:
		return connector.Stopf("the source topic was deleted and created again, or is in another cluster").WithHint(skipHint)
	}
	if skips || c.at.Current == 0 {
		c.at.Current = c.Clock.Now().UnixMilli()
	}
	if c.at.Topic, c.at.Skipped = e.id, c.Restarts[0]; c.at.Last == nil {
		c.at.Last = map[int32]mark{}
	}
	for p := range int32(len(e.starts)) {
		switch {
		case int(p) == len(c.at.Offsets):
			c.at.Offsets = append(c.at.Offsets, e.starts[p])
		case skips:
			c.skip(p, e)
		case int(p) >= c.consumed && c.at.Offsets[p] < e.starts[p]: // later, the client may already have the records
			return c.errGap(p)
		}
	}
	if c.at.Resume = nil; fmt.Sprint(c.at) == before {
		return nil
	}
	return c.write(ctx)
}

func (c *copier) skip(partition int32, e *extent) {
	next, stopped := c.at.Resume[partition]
	if !stopped {
		next = c.at.Offsets[partition]
	}
	if next = max(e.starts[partition], min(next, e.ends[partition])); stopped || next != c.at.Offsets[partition] {
		c.at.Offsets[partition] = next
		delete(c.at.Last, partition)
	}
}

func (c *copier) errGap(partition int32) error {
	return connector.Stopf("the source no longer has offset %d of partition %d", c.at.Offsets[partition], partition).WithHint(skipHint)
}

// stopBefore writes the pending records and the offset for a SKIP, and returns cause.
func (c *copier) stopBefore(ctx context.Context, partition int32, next int64, cause error) error {
	c.at.Resume = map[int32]int64{partition: next}
	if err := c.write(ctx); err != nil {
		return err
	}
	return cause
}

// noteCurrent records that the mirror has all records of the source at a time. For a compacted source, that is
// stored even without new records.
func (c *copier) noteCurrent(ctx context.Context, at time.Time) error {
	c.at.Current = at.UnixMilli()
	if c.tombstoneLife == nil || c.at.Current-c.storedCurrent < min(time.Minute.Milliseconds(), *c.tombstoneLife/2) {
		return nil
	}
	return c.write(ctx)
}

// checkHole returns an error if the records that a partition lacks before an offset may have been tombstones.
// The mirror would then keep the keys that they have deleted.
func (c *copier) checkHole(partition int32, offset int64) error {
	_, hasRecords := c.at.Last[partition]
	if offset == c.at.Offsets[partition] || !hasRecords || c.tombstoneLife == nil ||
		c.Clock.Now().UnixMilli()-c.at.Current <= max(*c.tombstoneLife, 3*surveyInterval.Milliseconds()) {
		return nil
	}
	return connector.Stopf("the source may have removed tombstones at offset %d of partition %d, because the mirror was behind for longer than its delete.retention.ms",
		c.at.Offsets[partition], partition).WithHint("drop the mirror and its topic, and create it again; or " + skipHint)
}
