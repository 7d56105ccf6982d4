package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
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
	Current int64 `json:"current,omitempty"`
	// TombstoneLife is the least time for which the source has kept tombstones since then, in milliseconds. It
	// is nil unless the source is known to be compacted.
	TombstoneLife *int64 `json:"tombstone_life,omitempty"`

	Skipped uint64 `json:"skipped"` // the epoch of the last SKIP that has had its effect
	// The last stop has reported these, and a SKIP accepts nothing else.
	Resume   map[int32]int64 `json:"resume,omitempty"`   // where partitions continue, or atStart
	Holed    bool            `json:"holed,omitempty"`    // tombstones may be missing
	Replaced bool            `json:"replaced,omitempty"` // the source is another topic
}

// atStart stands for the first offset at the time of the SKIP, because retention continues during a stop.
const atStart = -1

func (p *position) String() string {
	text, _ := json.Marshal(p) // it has only plain values
	return string(text)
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
		"the source has lost or replaced offset %d of partition %d, which the mirror has passed", offset, partition).WithHint(skipHint))
}

// align gives the position an offset for each partition, and checks that the source has those offsets.
func (c *copier) align(ctx context.Context, e *extent) error {
	before := c.at.String()
	c.restart(e)
	if c.at.Replaced {
		return cmp.Or[error](c.write(ctx), connector.Stopf("the source topic was deleted and created again, or is in another cluster").WithHint(skipHint))
	}
	c.at.extend(e, c.tombstoneLife)
	if c.consumed == 0 { // later, the client may already have the records
		if err := c.checkStarts(ctx, e); err != nil {
			return err
		}
	}
	if c.at.String() == before {
		return nil
	}
	return c.write(ctx)
}

// restart creates the first position, or applies a new SKIP. It then forgets what the last stop has reported,
// and notes whether the source is another topic.
func (c *copier) restart(e *extent) {
	lastSkip := c.Restarts[0]
	if c.at.Topic == noTopicID && e.id != noTopicID { // an earlier release may have stopped for this
		c.at.Topic, c.at.Replaced = e.id, false
	}
	if c.at.Topic == "" {
		c.at = position{Topic: e.id, Offsets: slices.Clone(c.Starts), Current: c.Clock.Now().UnixMilli()}
	} else if lastSkip > c.at.Skipped {
		c.skip(e)
	}
	c.at.Skipped = lastSkip
	c.at.Resume, c.at.Holed = nil, false
	c.at.Replaced = !e.mayBe(c.at.Topic)
}

// extend adds the new partitions of the source, and lowers TombstoneLife to life, which may be nil. A mirror
// begins with the records that remain, but must copy a later partition from its first offset, which is 0.
func (p *position) extend(e *extent, life *int64) {
	if len(p.Offsets) == 0 {
		p.Offsets = slices.Clone(e.starts)
	}
	for len(p.Offsets) < len(e.starts) {
		p.Offsets = append(p.Offsets, 0)
	}
	if p.Last == nil {
		p.Last = map[int32]mark{}
	}
	if life != nil && (p.TombstoneLife == nil || *life < *p.TombstoneLife) {
		p.TombstoneLife = life
	}
}

// skip accepts what the last stop has reported.
func (c *copier) skip(e *extent) {
	if c.at.Replaced {
		c.at = position{Topic: e.id}
	}
	if c.at.Current == 0 || c.at.Holed {
		c.at.Current = c.Clock.Now().UnixMilli()
	}
	for p, next := range c.at.Resume {
		if next == atStart && int(p) < len(e.starts) {
			next = e.starts[p]
		}
		c.at.Offsets[p] = next
		delete(c.at.Last, p)
	}
}

// checkStarts stops the mirror if the source has removed records that it has not copied.
func (c *copier) checkStarts(ctx context.Context, e *extent) error {
	var gaps []string
	resume := map[int32]int64{}
	for p, start := range e.starts {
		if c.at.Offsets[p] < start {
			resume[int32(p)], gaps = atStart, append(gaps, fmt.Sprintf("offset %d of partition %d", c.at.Offsets[p], p))
		}
	}
	if gaps == nil {
		return nil
	}
	c.at.Resume = resume
	return cmp.Or[error](c.write(ctx), connector.Stopf("the source no longer has %s", strings.Join(gaps, ", ")).WithHint(skipHint))
}

// stopOutOfRange returns the error for a partition whose offset the source has refused.
func (c *copier) stopOutOfRange(ctx context.Context, partition int32) error {
	e, err := c.source.describe(ctx)
	if err == nil && e.mayBe(c.at.Topic) && int(partition) < len(e.marks) && e.marks[partition] < c.at.Offsets[partition] {
		return c.stopAtLoss(ctx, partition, e.marks[partition])
	}
	return cmp.Or(err, fmt.Errorf("the source has refused offset %d of partition %d", c.at.Offsets[partition], partition)) // the next run finds a gap
}

// stopBefore writes the pending records and the offset for a SKIP, and returns cause.
func (c *copier) stopBefore(ctx context.Context, partition int32, next int64, cause error) error {
	c.at.Resume = map[int32]int64{partition: next}
	return cmp.Or(c.write(ctx), cause)
}

// noteCurrent records that the mirror has all records of the source at a time. For a compacted source, that is
// stored even without new records.
func (c *copier) noteCurrent(ctx context.Context, at time.Time) error {
	c.at.Current, c.at.TombstoneLife = at.UnixMilli(), c.tombstoneLife
	if c.tombstoneLife == nil || c.at.Current-c.storedCurrent < min(time.Minute.Milliseconds(), *c.tombstoneLife/2) {
		return nil
	}
	return c.write(ctx)
}

// checkHole returns an error if the records that a partition lacks before an offset may have been tombstones.
// The mirror would then keep the keys that they have deleted.
func (c *copier) checkHole(partition int32, offset int64) error {
	_, hasRecords := c.at.Last[partition]
	if offset == c.at.Offsets[partition] || !hasRecords || c.at.TombstoneLife == nil ||
		c.Clock.Now().UnixMilli()-c.at.Current <= max(*c.at.TombstoneLife, 3*surveyInterval.Milliseconds()) {
		return nil
	}
	return connector.Stopf("the source may have removed tombstones at offset %d of partition %d and in other partitions, because the mirror was behind for longer than its delete.retention.ms",
		c.at.Offsets[partition], partition).WithHint("drop the mirror and its topic, and create it again; or " + skipHint)
}
