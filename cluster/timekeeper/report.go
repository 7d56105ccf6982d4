package timekeeper

import (
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// offset returns how far the system clock is ahead of the time in use.
func (k *Keeper) offset() time.Duration {
	if d := clock.Between(k.clock.Now(), k.o.System.Now()); d.Abs() >= tolerance/2 {
		return d.Round(time.Second)
	}
	return 0
}

// logAhead returns how far the log's time is ahead of the time in use, or 0 if a reset would have
// no effect.
func (k *Keeper) logAhead() time.Duration {
	if l := k.log.Load(); l != nil {
		if d := time.UnixMicro(l.Time()).Sub(k.clock.Now()); d > log.MinTimeReset {
			return d.Round(time.Second)
		}
	}
	return 0
}

// report logs each fault of the clocks once, when it begins.
func (k *Keeper) report() {
	logger, now, offset, ahead := k.o.Logger, k.clock.Now().UTC(), k.offset(), k.logAhead()
	if k.disputed && !k.wasDisputed {
		logger.Error("the clocks of the nodes disagree, and no majority shows which is right: "+
			"correct the wrong clock, or start the other nodes",
			"system_time", k.o.System.Now().UTC(), "time_in_use", now)
	}
	wrong := offset != 0 && (k.wrong || !k.disputed)
	if wrong && !k.wrong {
		logger.Error("the system clock is not trusted, and the node does not use it: correct it", "ahead_by", offset)
	} else if !wrong && k.wrong {
		logger.Info("the system clock is trusted again")
	}
	if ahead != 0 && !k.frozen {
		logger.Error("the log's time is ahead of the clock, so new changes get that time: correct the "+
			"clock, or if it is right, restart one node with server.confirm_date",
			"log_time", now.Add(ahead), "confirm_date", dateOf(now))
	}
	k.wasDisputed, k.wrong, k.frozen = k.disputed, wrong, ahead != 0
}
