package pgsource

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

// catchUpPatience is how long DROP waits for the changes that the source had at its start.
const catchUpPatience = time.Minute

// Drop implements connector.Kind.
func (Kind) Drop(ctx context.Context, c *connector.Change) error {
	s, err := parseSettings(c.Connector)
	var from *source
	if err == nil && !c.Copied { // a copy leaves the source to the original
		from, err = s.connect(ctx, false)
	}
	if from != nil {
		defer from.close(ctx)
		err = awaitSource(ctx, c, from)
	}
	if err != nil && !c.Statement.Force {
		return connector.Stopf("%s", messageOf(err)).WithHint("DROP SUBSCRIPTION ... FORCE drops it nevertheless")
	}
	if err := c.Pause(ctx); err != nil {
		return err
	}
	var last sequenceValues
	if from != nil {
		if last, err = from.sequences(ctx, c); err == nil {
			err = from.dropSlot(ctx, c.Slot)
		}
	}
	if err != nil && !c.Statement.Force {
		return err
	} else if err != nil {
		c.Warnf("the source keeps its WAL until you run SELECT pg_drop_replication_slot('%s') there: %s", c.Slot, messageOf(err))
	}
	return setSequences(ctx, c, last)
}

// awaitSource waits until the subscription has all that the source has committed, which ends a move. That
// includes the copies that its next look will cause.
func awaitSource(ctx context.Context, c *connector.Change, from *source) error {
	end, err := from.settledEnd(ctx)
	if err != nil {
		return err
	}
	asked := slices.Max(slices.AppendSeq([]uint64{0}, maps.Values(c.Restarts)))
	if c.Enabled {
		asked = c.Old.Epoch
	}
	for began := c.Clock.Now(); clock.Sleep(ctx, 50*time.Millisecond); {
		var at stored
		var status connectordef.Status
		if err := cmp.Or(c.Read(c.PositionItem(), &at), c.Read(c.StatusItem(), &status)); err != nil || at.Complete >= end && at.Epoch >= asked {
			return err
		}
		stopped := status.Epoch == c.Old.Epoch && status.State == connectordef.Stopped
		switch {
		case c.Statement.Force:
			c.Warnf("the tables may lack the latest changes of the source")
			return nil
		case !c.Enabled || stopped:
			return fmt.Errorf("%s does not run, so its tables may lack the latest changes of the source", c.Object)
		case status.Epoch == c.Old.Epoch && status.State == connectordef.Degraded:
			return fmt.Errorf("%s does not follow all tables: %s", c.Object, status.Error)
		case clock.Elapsed(began, c.Clock.Now(), catchUpPatience):
			return fmt.Errorf("%s has not caught up with its source within a minute: %s", c.Object, cmp.Or(status.Error, status.Detail, "see system.connectors"))
		}
	}
	return ctx.Err()
}
