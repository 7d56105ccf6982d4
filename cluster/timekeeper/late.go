package timekeeper

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// A single node that starts more than MaxJump after its last run cannot tell a long stop from a wrong
// clock. It uses the clock, but postpones deletions, which a correction of the clock could not undo.

const (
	lateFile = "CLOCK.late" // the time of such a start, in the format of recordFile
	lateHold = 24 * time.Hour
)

// Holds reports whether data must not be deleted for its age yet. created is the time at which its
// table was created, in microseconds. It may be called after Start.
func (k *Keeper) Holds(created int64) bool {
	return k.isHeld(k.clock.Now()) && created < k.late.UnixMicro()
}

func (k *Keeper) isHeld(now time.Time) bool {
	return !k.late.IsZero() && now.Sub(k.late).Abs() < lateHold
}

// checkLateStart begins, continues or ends the hold when a single node starts.
func (k *Keeper) checkLateStart(now time.Time) error {
	k.late = readRecord(k.o.Dir, lateFile)
	switch {
	case k.o.MaxJump == 0 || k.confirmed(now):
		k.late = time.Time{}
	case !k.latest.IsZero() && now.Sub(k.latest) > k.o.MaxJump:
		k.late = now.Round(0)
		if err := writeRecord(k.o.Dir, lateFile, now); err != nil { // a full disk must not prevent the start
			k.o.Logger.Warn("record the late start", "error", err)
		}
	}
	if k.isHeld(now) {
		k.o.Logger.Warn("the node was stopped for longer than server.max_clock_jump, so it postpones the deletion of "+
			"old data: correct the clock if it is wrong", "system_time", now.UTC(), "until", k.late.Add(lateHold).UTC())
		return nil
	}
	k.late = time.Time{}
	if err := os.Remove(filepath.Join(k.o.Dir, lateFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
