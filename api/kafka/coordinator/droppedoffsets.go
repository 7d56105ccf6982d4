package coordinator

import (
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// droppedOffsets tracks a pass that removes the offsets of dropped topics, which are visible only
// in SQL. A pass starts when the catalog has changed, and also periodically, because a transaction
// can commit offsets after the drop. It is not safe for concurrent use.
type droppedOffsets struct {
	version uint64 // the catalog version when the last pass started
	began   time.Time
	after   string // the last group that the pass has checked, empty between passes
	steps   int    // of the pass, or of the last one between passes
}

// step processes the next groups if a pass is due.
func (d *droppedOffsets) step(ctx context.Context, c *Coordinator) {
	if d.after == "" {
		version, now := c.o.Materializer.Catalog().Version(), c.o.Clock.Now()
		if version == d.version && !clock.Elapsed(d.began, now, pauseAfter(d.steps)) {
			return
		}
		d.version, d.began, d.steps = version, now, 0
	}
	d.steps++
	groups, more, err := c.tables.commitsAfter(d.after)
	if err == nil {
		err = c.removeDropped(ctx, groups)
	}
	if err != nil {
		c.o.Logger.Warn("kafka: offsets of dropped topics are not removed yet", "error", err)
	}
	if d.after = ""; more {
		d.after = groups[len(groups)-1].id
	}
}

// removeDropped removes the offsets that groups have in dropped topics.
func (c *Coordinator) removeDropped(ctx context.Context, groups []groupCommits) error {
	if len(groups) == 0 || len(c.tables.droppedRemovals(groups)) == 0 {
		return nil
	}
	code := c.Coordinate(ctx)
	if code == errcode.None {
		code = c.o.Node.CatchUp(ctx) // only a current catalog proves that a topic is gone
	}
	if code != errcode.None {
		return fmt.Errorf("coordinate groups: code %d", code)
	}
	if removals := c.tables.droppedRemovals(groups); len(removals) > 0 {
		return c.writeFenced(ctx, c.currentTerm(), removals)
	}
	return nil
}

// droppedRemovals returns the mutations for removeDropped. Offsets under a table's former name are
// kept, because the table may get that name back.
func (s *systemTables) droppedRemovals(groups []groupCommits) (all []mutation.Mutation) {
	topics := s.topics.Current()
	former := topics.FormerNames()
	for _, g := range groups {
		for i := range g.rows {
			row := &g.rows[i]
			name := row.Row.Column(columnTopic).Str()
			if !s.isOffsetOf(topics.ByName(name), row) && !former(name) {
				all = append(all, removal(s.groupsTable(), row))
			}
		}
	}
	return all
}
