package postgres_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/test/fixture"
)

func TestCursorsOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk := fixture.SmallDisk(t, 1024)
	c := start(t, "server.data", disk, "limits.min_free", "96MiB").connect(t)
	mustExec(t, c, `CREATE TABLE t (b text); INSERT INTO t SELECT repeat('x', 1000) FROM generate_series(1, 1000);
		CREATE FUNCTION total() RETURNS int STABLE LANGUAGE plpgsql AS $$
		DECLARE r record; n int := 0;
		BEGIN FOR r IN SELECT b FROM t LOOP n := n + length(r.b); END LOOP; RETURN n; END $$`)
	var s syscall.Statfs_t
	noError(t, syscall.Statfs(disk, &s))
	noError(t, syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("size=", (s.Blocks-s.Bfree)*uint64(s.Bsize)+80<<20)))
	for ctx := fixture.Within(t, fixture.Patience); ; clock.Sleep(ctx, 20*time.Millisecond) {
		if _, err := c.Exec(ctx, "INSERT INTO t VALUES ('')"); err != nil {
			hasState(t, err, "53100")
			break
		}
	}

	var n int
	if err := c.QueryRow(t.Context(), "SELECT total()").Scan(&n); n != 1000*1000 {
		t.Errorf("the loop has read %d bytes: %v", n, err)
	}
	mustExec(t, c, "BEGIN; DECLARE small CURSOR FOR SELECT b FROM t ORDER BY b DESC; MOVE 500 small")
	if err := c.QueryRow(t.Context(), "FETCH small").Scan(new(string)); err != nil {
		t.Error(err)
	}
	failsWith(t, c, "DECLARE large CURSOR FOR SELECT repeat(b, 200) FROM t; MOVE ALL large", "53100")
}
