package policy

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/test/fixture"
)

// leaveRoom resizes a fixture.SmallDisk so that it has some bytes above the default of limits.min_free.
func leaveRoom(t *testing.T, disk string, room uint64) {
	var s syscall.Statfs_t
	must(t, syscall.Statfs(disk, &s))
	size := (s.Blocks-s.Bfree)*uint64(s.Bsize) + uint64(config.Default().Limits.MinFree) + room
	must(t, syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("size=", size)))
}

func TestLargeCommitKeepsItsDiskSpace(t *testing.T) {
	t.Parallel()
	h := startHeldIn(t, fixture.SmallDisk(t, 2048), "")
	h.admin("CREATE TABLE probe (n INT); CREATE TABLE dropped (n INT); DROP TABLE dropped")
	h.begin("")
	for ctx := fixture.Within(t, fixture.Patience); ; {
		leaveRoom(t, h.data, large.DiskMargin/2)
		response := h.send(ctx, "", http.MethodPost, "/v1/sql", h.body("INSERT INTO probe VALUES (1)", nil))
		reply, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if bytes.Contains(reply, []byte("reserved for the commit")) {
			break
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			t.Fatalf("another writer gets %s", reply)
		}
	}
	h.finish()
	h.admin("INSERT INTO probe VALUES (2); UNDROP TABLE dropped")
}
