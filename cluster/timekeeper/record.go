package timekeeper

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/materializer/storage/synccount"
)

// recordFile has the time of the node's last run: one line with the time in RFC 3339 and its
// CRC-32 in hexadecimal.
const recordFile = "CLOCK"

func recordOf(t time.Time) string {
	text := t.UTC().Format(time.RFC3339)
	return fmt.Sprintf("%s %08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// readRecord returns the zero time if the file is missing or damaged.
func readRecord(dir, name string) time.Time {
	raw, _ := os.ReadFile(filepath.Join(dir, name)) // an error fails the check below
	text, _, _ := strings.Cut(string(raw), " ")
	if t, err := time.Parse(time.RFC3339, text); err == nil && recordOf(t) == string(raw) {
		return t
	}
	return time.Time{}
}

// Record stores t as the time of the last run of the node in the data directory dir.
func Record(dir string, t time.Time) error { return writeRecord(dir, recordFile, t) }

func writeRecord(dir, name string, t time.Time) error {
	return synccount.WriteFile(vfs.Default, dir, name, []byte(recordOf(t)))
}

// A single node that starts more than MaxJump after its last run cannot tell a long stop from a wrong
// clock. It uses the clock, but postpones deletions, which a correction of the clock could not undo.

const (
	lateFile = "CLOCK.late" // the time of such a start, in the format of recordFile
	lateHold = 24 * time.Hour
)

// LateStart returns the period in which such a start postpones deletions, and whether the present
// lies within it. It may be called after Start.
func (k *Keeper) LateStart() (start, end time.Time, active bool) {
	return k.late, k.late.Add(lateHold), k.isHeld(k.clock.Now())
}

func (k *Keeper) isHeld(now time.Time) bool {
	return !k.late.IsZero() && now.Sub(k.late).Abs() < lateHold
}

// checkLateStart begins, continues or ends the hold when a single node starts.
func (k *Keeper) checkLateStart(now time.Time) error {
	k.late = readRecord(k.o.Dir, lateFile)
	switch {
	case k.o.MaxJump == 0 || isDateOf(k.o.Confirmed, now):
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
