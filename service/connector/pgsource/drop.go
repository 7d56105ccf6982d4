package pgsource

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/connectordef"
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
// includes the copies that its next survey will cause.
func awaitSource(ctx context.Context, c *connector.Change, from *source) error {
	var goal survey
	for began := c.Clock.Now(); clock.Sleep(ctx, 50*time.Millisecond); {
		var at stored
		var status connectordef.Status
		if err := cmp.Or(c.Read(c.PositionItem(), &at), c.Read(c.StatusItem(), &status)); err != nil {
			return err
		}
		caughtUp, err := goal.pursue(ctx, c, from, &at)
		if caughtUp || err != nil {
			return err
		}
		stopped := status.Epoch == c.Old.Epoch && status.State == connectordef.Stopped
		switch {
		case c.Statement.Force:
			c.Warnf("the tables may lack the latest changes of the source")
			return nil
		case !c.Enabled || stopped:
			return fmt.Errorf("%s does not run, so its tables may lack the latest changes of the source", c.Object)
		case clock.Elapsed(began, c.Clock.Now(), catchUpPatience):
			return fmt.Errorf("%s has not caught up with its source within a minute: %s", c.Object, cmp.Or(status.Error, status.Detail, "see system.connectors"))
		}
	}
	return ctx.Err()
}

// pursue reports whether a subscription at a position has reached the survey. It surveys the source in its
// first call, and again if the subscription has passed the survey with other tables.
func (s *survey) pursue(ctx context.Context, c *connector.Change, from *source, at *stored) (reached bool, _ error) {
	all, left, err := loadTables(c.Materializer, c.Connector)
	if err != nil {
		return false, err
	}
	if s.tables == nil || at.LSN >= s.before && !s.isMet(c, all, left) {
		if s.tables, err = from.survey(ctx, all); err == nil {
			s.before, err = from.settledEnd(ctx)
		}
		clock.Sleep(ctx, lagInterval/2)
		if err != nil {
			return false, err
		}
	}
	return at.LSN >= s.before && at.Epoch >= c.Restarts[0] && s.isMet(c, all, left), nil
}

// isMet reports whether the stored tables are those of the survey, and need no copy.
func (s *survey) isMet(c *connector.Change, all tables, left []*table) bool {
	return !all.regroups(s.tables, left) && !slices.ContainsFunc(all.sorted(), func(t *table) bool {
		next := s.tables[t.OID]
		next.state = t.state
		return t.whyCopy(next) != "" || !t.equals(next) || t.Copied < c.Restarts[t.Local]
	})
}
