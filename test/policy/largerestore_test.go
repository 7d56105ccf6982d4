package policy

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/cluster/archiving"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
	"kalamlog.dev/kalam/server"
	"kalamlog.dev/kalam/test/fixture"
)

// archived returns the present time when the archive can restore it.
func archived(t *testing.T, a *archiving.Archive) time.Time {
	for ctx, now := fixture.Within(t, fixture.Patience), time.Now(); clock.Sleep(ctx, 20*time.Millisecond); {
		ranges, err := a.Ranges(ctx)
		must(t, err)
		if slices.ContainsFunc(ranges, func(r archiving.Range) bool { return r.Backups > 0 && r.To.After(now) }) {
			return now
		}
	}
	t.Fatal("the archive does not reach the present")
	return time.Time{}
}

// restoreWithin replaces the server with its restore to a moment within the commit.
func restoreWithin(t *testing.T, definitions, warning string) *heldCommit {
	h := startHeldIn(t, t.TempDir(), t.TempDir())
	a, err := archiving.Open(h.archive, bucket.Options{})
	must(t, err)
	defer a.Close()
	archived(t, a)
	h.begin(definitions)
	if definitions == "" {
		h.admin("FLUSH TABLE a; FLUSH TABLE other")
		h.awaitJobs()
	}
	within := archived(t, a)
	h.resume()
	h.clients.Wait()
	h.client.CloseIdleConnections()
	must(t, h.Close())

	h.data, h.archive = t.TempDir(), ""
	c, err := config.Load(config.Sources{Flags: map[string]any{"server.data": h.data}})
	must(t, err)
	target, err := server.RestoreTarget(c, false, slog.New(slog.DiscardHandler), nil)
	must(t, err)
	done, err := a.Restore(t.Context(), archiving.Target{Time: within}, target)
	if err != nil || !strings.Contains(fmt.Sprint(done.Warnings), warning) {
		t.Fatalf("%v, with the warnings %q", err, done.Warnings)
	}
	h.armed.Store(false)
	h.start(t)
	h.wantRow("SELECT count(*) FROM other", "[1500]")
	return h
}

func TestRestoreWithinALargeCommit(t *testing.T) {
	t.Parallel()
	h := restoreWithin(t, "", "it is omitted")
	for name, got := range h.answers() {
		h.check(name, got)
	}
	h.wantRow("SELECT * FROM matched", "[1500 1124250]")
	h.admin("BEGIN; " + largeWrites + "; COMMIT")
	h.finish()
}

// Queries at that moment would have waited for the transaction.
func TestRestoreWithinALargeCommitOfDefinitions(t *testing.T) {
	t.Parallel()
	restoreWithin(t, "; CREATE TABLE fresh (id INT)", "it was completed").finish()
}
