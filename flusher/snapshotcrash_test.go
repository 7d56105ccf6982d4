package flusher

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/manifest"
)

// snapshotCrash is a table with one snapshot, whose files a compaction has replaced.
type snapshotCrash struct {
	*lakeRig
	bucket *remoteRig // nil if the files are local
	mem    *vfs.MemFS
	broken *fault
}

// newSnapshotCrash keeps the files in a storage unless server is nil.
func newSnapshotCrash(t *testing.T, server *s3test.Server) *snapshotCrash {
	c := &snapshotCrash{
		lakeRig: &lakeRig{retentionRig: &retentionRig{clock: newManualClock()}, rng: rand.New(rand.NewPCG(1, 2))},
		mem:     vfs.NewCrashableMem(), broken: &fault{left: -1, crash: true},
	}
	change := func(o *Options) {
		smallFiles(o)
		o.Clock, o.Writer = c.clock, faultyWriter{o.Writer, c.broken}
	}
	if fs := errorfs.Wrap(c.mem, c.broken); server == nil {
		c.rig = newRig(t, fs, change)
		c.people, c.letters = c.createTable(people(2)), 2
	} else {
		c.bucket = newRemoteRig(t, server, fs, change)
		c.rig, c.people = c.bucket.rig, c.bucket.people
	}
	syncRoot(t, c.mem)
	c.run(func() {
		c.changeAndFlush()
		c.load()
		c.changeAndFlush()
		c.mustCompact(c.f, c.people)
	})
	c.must(c.mem.RemoveAll("cache"))
	return c
}

func (c *snapshotCrash) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// run calls do between the start and the end of a process.
func (c *snapshotCrash) run(do func()) {
	if c.bucket != nil {
		c.bucket.restart(false)
		defer c.bucket.files.Close()
	}
	c.withFlusher(func(f *Flusher) {
		<-f.recovered
		c.f = f
		do()
	})
}

// collect removes the expired snapshots and their files.
func (c *snapshotCrash) collect(ctx context.Context) error {
	err := errors.Join(newScheduler(c.f).pruner.ExpireSnapshots(ctx), c.f.garbage.RemoveObsolete())
	if err != nil || c.bucket == nil {
		return err
	}
	return c.bucket.files.Erase(ctx, anyTable)
}

// advance publishes a second snapshot, extends it, and lets the first one expire.
func (c *snapshotCrash) advance(ctx context.Context) (acknowledged bool, err error) {
	p := c.publisher(c.broken.step)
	for range 2 {
		if _, err := p.Load(ctx, c.people); err != nil {
			return acknowledged, err
		}
		acknowledged = true
		c.clock.Move(snapshotAge * 3 / 4)
	}
	return true, c.collect(ctx)
}

// crashAt crashes before step n, and reports whether that step exists. With stall, the steps are the
// requests to the storage, and the process ends while it waits for the response.
func (c *snapshotCrash) crashAt(n int, stall bool) bool {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	steps, acknowledged := c.broken, false
	var err error
	c.run(func() {
		if stall {
			steps = &fault{crash: true}
		}
		if steps.left = n; c.bucket != nil {
			c.breakRequests(steps, stall, cancel)
		}
		acknowledged, err = c.advance(ctx)
	})
	hit, all := steps.heal(), c.snapshots()
	if !hit && (err != nil || len(all) != 1) {
		c.t.Fatalf("without a fault: %d snapshots, %v", len(all), err)
	}
	if len(all) == 0 || acknowledged && all[len(all)-1].Flush != c.manifest(c.people).Flush {
		c.t.Fatalf("a snapshot is lost: %d are left", len(all))
	}
	c.fs = c.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: n % 3 * 50, RNG: c.rng})
	c.run(c.checkRecovery)
	return hit
}

func (c *snapshotCrash) breakRequests(steps *fault, stall bool, cancel func()) {
	files := c.bucket.files
	c.bucket.proxy.Choose(func(*http.Request) s3test.Fault {
		switch failed := steps.step() != nil; {
		case failed && stall:
			cancel()
			files.Close()
			return s3test.Stall
		case failed:
			return s3test.Unavailable
		case !stall && steps.step() != nil:
			return s3test.LoseReply
		}
		return s3test.None
	})
}

// checkRecovery checks that all snapshots are complete and unique, and that expiry leaves no orphans.
func (c *snapshotCrash) checkRecovery() {
	c.must(c.collect(c.t.Context()))
	all := c.load()
	if len(all) > 2 || len(all) == 2 && all[0].Flush == all[1].Flush {
		c.t.Errorf("a flush is published twice among %d snapshots", len(all))
	}
	for _, s := range all {
		for _, f := range s.Files {
			c.checkFile(f)
		}
	}
	c.expire(2*snapshotAge, 0)
	c.must(c.collect(c.t.Context()))
	c.check(c.people)
}

func (c *snapshotCrash) checkFile(f manifest.SnapshotFile) {
	r, err := c.store().Open(f.Path)
	c.must(err)
	defer r.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, io.NewSectionReader(r, 0, r.Size())); err != nil || !bytes.Equal(sum.Sum(nil), f.Checksum) {
		c.t.Errorf("%s is damaged: %v", f.Path, err)
	}
}

func crashSnapshots(t *testing.T, server *s3test.Server, stride int, stall bool) {
	for n, more := 0, true; more && !t.Failed(); n += stride {
		more = false
		t.Run(strconv.Itoa(n), func(t *testing.T) { more = newSnapshotCrash(t, server).crashAt(n, stall) })
	}
}

func TestSnapshotCrashAtEveryStep(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	crashSnapshots(t, nil, 1, false)
}
