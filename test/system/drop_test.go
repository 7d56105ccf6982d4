package system

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/fixture"
)

// TestDropRemovesFiles drops a table, once during normal operation and once just before the server
// is killed. The table's segments and data files must be removed after a checkpoint.
func TestDropRemovesFiles(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.start()
	k.sql(`CREATE SCHEMA gone; CREATE TABLE gone.a (id BIGINT PRIMARY KEY); CREATE TABLE gone.b (id BIGINT PRIMARY KEY); CREATE TABLE gone.kept (id BIGINT PRIMARY KEY)`)
	k.sql(`INSERT INTO gone.a VALUES (1); INSERT INTO gone.b VALUES (1); INSERT INTO gone.kept VALUES (1); FLUSH TABLE gone.a`)
	before := k.segmentTables()
	if len(before) < 3 {
		t.Fatalf("segments of %v before the drop", before)
	}
	k.sql(`DROP TABLE gone.a; CLEAR DROPPED TABLE gone.a`)
	k.eventually("the segments of one table are removed", func() bool { return len(k.userTables()) == 2 })
	k.sql(`DROP TABLE gone.b; CLEAR DROPPED TABLE gone.b`)
	k.server.Kill()
	k.start()
	k.eventually("the segments of both are removed", func() bool { return len(k.userTables()) == 1 })
	if got := string(k.sql(`SELECT count(*) FROM gone.kept`)[0].Rows[0][0]); got != "1" {
		t.Errorf("the table that stayed has %s rows", got)
	}
}

// TestVerifyAfterADrop kills the nodes as soon as they have removed the data file of a dropped table.
// Their last checkpoints must not name the file.
func TestVerifyAfterADrop(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, createM)
	c.insert(1, 0, 10)
	path := c.flush(1)[0]
	has := func(node int) bool {
		_, err := os.Stat(filepath.Join(c.data(node), path))
		return err == nil
	}
	c.eventually("all nodes have the file", func() bool { return has(1) && has(2) && has(3) })
	// Periodic checkpoints and the flusher's checks are 5 s apart. This pause lets a checkpoint cover
	// the flush, and puts the next check before the checkpoint that would cover the drop.
	<-time.After(7 * time.Second)
	c.sql(1, "DROP TABLE app.m; CLEAR DROPPED TABLE app.m")
	c.eventually("all nodes have removed the file", func() bool { return !has(1) && !has(2) && !has(3) })
	for node := 1; node <= 3; node++ {
		c.kill(node)
	}
	for node := 1; node <= 3; node++ {
		if out, err := c.shell(node, "kalam verify"); err != nil {
			t.Errorf("node %d: %v\n%s", node, err, out)
		}
	}
}

// segmentTables lists the segment directories, one per table.
func (k *killRig) segmentTables() []string {
	k.t.Helper()
	entries, err := os.ReadDir(filepath.Join(k.options.Data, "segments"))
	if err != nil {
		k.t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

// userTables returns the segment directories of user tables, whose IDs have at least four digits.
func (k *killRig) userTables() []string {
	return slices.DeleteFunc(k.segmentTables(), func(name string) bool { return len(name) < 4 })
}

func (k *killRig) eventually(what string, holds func() bool) {
	k.t.Helper()
	deadline := time.Now().Add(fixture.Patience)
	for !holds() {
		if time.Now().After(deadline) {
			k.t.Fatalf("not within %v: %s; segments of %v\n%s", fixture.Patience, what, k.segmentTables(), k.server.Output())
		}
		time.Sleep(20 * time.Millisecond)
	}
}
