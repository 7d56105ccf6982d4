package archiving

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func runID(n int) string { return fmt.Sprintf("00000000-0000-7000-8000-%012d", n) }

// sampleArchive has three runs of ten entries each, with one entry in each object. The first and
// the last have base backups, at 12 and 33. The entries 11, 15 and 35 add data files.
func sampleArchive(t *testing.T) (*Archive, run) {
	a, err := Open(t.TempDir(), bucket.Options{})
	must(t, err)
	t.Cleanup(a.Close)
	ctx := t.Context()
	runs := []run{runOf(runID(1), "", 10, 12, 20), runOf(runID(2), runID(1), 20, 0, 30), runOf(runID(3), runID(2), 30, 33, 40)}
	for _, r := range runs {
		for i := r.From.index(1) + 1; i <= r.To.index(1); i++ {
			must(t, a.write(ctx, r.logKey(1, i, i), nil))
			if name := fmt.Sprint("file", i); i == 11 || i == 15 || i == 35 {
				must(t, a.use(ctx, r, name, log.Part{Group: 1, Index: i}))
				must(t, a.write(ctx, r.partKey(name), nil))
			}
		}
		if r.Base != nil {
			chunks := []string{fmt.Sprint("chunk", r.Base.Time), "shared"}
			b := base{Chunks: map[string][]string{"state": chunks}}
			b.About.Parts = []wire.BackupPart{{Name: "state"}}
			must(t, a.writeJSON(ctx, r.baseKey(), b))
			for _, name := range chunks {
				must(t, a.write(ctx, r.partKey(name), nil))
			}
		}
		must(t, a.writeJSON(ctx, r.key(), r))
	}
	// These uploads were interrupted, and no description covers them.
	must(t, a.use(ctx, runs[1], "abandoned", log.Part{}))
	must(t, a.use(ctx, runs[2], "pending", log.Part{Group: 1, Index: 41}))
	return a, runs[2]
}

func TestHoles(t *testing.T) {
	t.Parallel()
	entry := func(of int, index log.Index) string { return run{Cluster: "c", ID: runID(of)}.logKey(1, index, index) }
	const (
		intact    = "12-40"
		firstLost = "12-33 damaged, 33-40"
		lastLost  = "12-33, 33-40 damaged"
	)
	losses := map[string]func(string) error{
		"removed":   os.Remove,
		"emptied":   func(name string) error { return os.Truncate(name, 0) },
		"truncated": func(name string) error { return os.Truncate(name, sha256.Size) },
	}
	for name, c := range map[string]struct {
		lost    string
		ranges  string
		latest  bool
		earlier int
	}{
		"entry before all backups":     {entry(1, 12), intact, false, 0},
		"file before all backups":      {"c/parts/file11", intact, false, 0},
		"first entry after a backup":   {entry(1, 13), firstLost, false, 1},
		"entry of a run without one":   {entry(2, 25), firstLost, false, 1},
		"entry that the last includes": {entry(3, 33), firstLost, false, 1},
		"older file":                   {"c/parts/file15", firstLost, false, 1},
		"older chunk":                  {"c/parts/chunk12", firstLost, false, 1},
		"recent entry":                 {entry(3, 34), lastLost, true, 0},
		"last entry":                   {entry(3, 40), lastLost, true, 0},
		"recent file":                  {"c/parts/file35", lastLost, true, 0},
		"recent chunk":                 {"c/parts/chunk33", lastLost, true, 0},
		"description of the backup":    {"c/" + runID(3) + "/base", lastLost, true, 0},
		"chunk of both backups":        {"c/parts/shared", "12-40 damaged", true, 1},
	} {
		for how, lose := range losses {
			t.Run(name+" "+how, func(t *testing.T) {
				t.Parallel()
				a, current := sampleArchive(t)
				must(t, lose(filepath.FromSlash(a.pathOf(c.lost))))
				if got := describeRanges(t, a); got != c.ranges {
					t.Errorf("the ranges are %s, want %s", got, c.ranges)
				}
				for whole, earlier := range map[bool]int{false: 0, true: c.earlier} {
					found, err := a.checkHistory(t.Context(), current, whole)
					if err != nil || (found.latest != nil) != c.latest || len(found.earlier) != earlier {
						t.Errorf("whole=%t: found %+v, %v", whole, found, err)
					}
				}
			})
		}
	}
}

func describeRanges(t *testing.T, a *Archive) string {
	ranges, err := a.CheckRanges(t.Context())
	must(t, err)
	var all []string
	for _, r := range ranges {
		text := fmt.Sprintf("%d-%d", r.From.UnixMicro(), r.To.UnixMicro())
		if r.Holes != nil {
			text += " damaged"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func TestLossOfTheRunWithTheBaseBackupIsAHole(t *testing.T) {
	t.Parallel()
	a, parent := sampleArchive(t)
	current := runOf(runID(4), parent.ID, 40, 0, 40)
	must(t, a.writeJSON(t.Context(), current.key(), current))
	if found, err := a.checkHistory(t.Context(), current, false); found.latest != nil || err != nil {
		t.Fatalf("before the loss: %v, %v", found.latest, err)
	}
	must(t, os.Remove(a.pathOf(parent.key())))
	if found, err := a.checkHistory(t.Context(), current, false); !isDamaged(found.latest) || err != nil {
		t.Errorf("after the loss: %v, %v", found.latest, err)
	}
}

// The server may expire a stretch after a command has read the descriptions.
func TestExpiryIsNoHole(t *testing.T) {
	t.Parallel()
	a, current := sampleArchive(t)
	runs, err := a.runs(t.Context(), "")
	must(t, err)
	must(t, a.expire(t.Context(), current, 0))
	for _, s := range historiesOf(runs)[0].stretches() {
		if err := a.newInventory().check(t.Context(), s); err != nil {
			t.Error(err)
		}
	}
	if got := describeRanges(t, a); got != "33-40" {
		t.Errorf("the ranges are %s", got)
	}
}
