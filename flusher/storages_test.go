package flusher

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
)

// remoteRig is a rig with a table in a storage.
type remoteRig struct {
	*rig
	server  *s3test.Server
	proxy   *s3test.Proxy
	storage catalog.Storage
	files   *filestore.Store
	clock   *clock.Manual
	people  *catalog.Table
	rounds  atomic.Int64 // of maintenance that have begun
}

func newRemoteRig(t *testing.T, server *s3test.Server, fs vfs.FS, change func(*Options)) *remoteRig {
	r := &remoteRig{rig: newRig(t, fs, change), server: server, proxy: server.NewProxy(), clock: clock.NewManual(time.Now())}
	t.Cleanup(r.proxy.Close)
	r.storage = catalog.Storage{
		ID: catalog.NewStorageID(), Name: "lake", Bucket: s3test.Bucket, Prefix: catalog.NewStorageID(),
		Endpoint: r.proxy.Endpoint, Region: s3test.Region, AccessKey: s3test.AccessKey, SecretKey: s3test.SecretKey,
	}
	r.putStorage(r.storage)
	def := people(2)
	def.Options.Storage = "lake"
	r.people, r.letters = r.createTable(def), 2
	t.Cleanup(func() { r.files.Close() })
	return r
}

func (r *remoteRig) putStorage(s catalog.Storage) {
	ms, err := ddl.Edit(r.m.Catalog()).PutStorage(s).Result()
	if err != nil {
		r.t.Fatal(err)
	}
	r.mustWrite(ms...)
}

// restart replaces the store. leads says whether it deletes files.
func (r *remoteRig) restart(leads bool) {
	if r.files != nil {
		r.files.Close()
	}
	var err error
	r.files, err = filestore.Open(filestore.Options{
		State: r.m, Local: objstore.NewDir(r.fs, dataDir), Cache: objstore.NewDir(r.fs, "cache"), CacheBytes: 1 << 20,
		Deletion: &filestore.Deletion{
			Clock: r.clock, Leads: func() bool { r.rounds.Add(1); return leads },
			HeldElsewhere: func(context.Context) bool { return false },
			Prepare:       r.PrepareRemoval, Write: r.writer().Write, Interval: 5 * time.Millisecond,
		},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	r.remote = listedStore{r.files, r.objects}
}

// listedStore lets rig.check compare the bucket with the manifest.
type listedStore struct {
	objstore.Store
	objects func() []string
}

func (s listedStore) List(prefix string) ([]string, error) {
	paths, err := s.Store.List(prefix)
	if prefix == "" {
		paths = append(paths, s.objects()...)
	}
	return paths, err
}

func (r *remoteRig) folder() string {
	return r.storage.Prefix + "/" + string(manifest.PlaceIn(&r.storage, ""))
}

func (r *remoteRig) objects() (paths []string) {
	for _, key := range r.server.Keys(r.t, r.folder()) {
		paths = append(paths, strings.TrimPrefix(key, r.folder()+"/"))
	}
	slices.Sort(paths)
	return paths
}

// awaitObjects lets time pass until the bucket has n objects.
func (r *remoteRig) awaitObjects(n int) {
	eventually(r.t, "garbage is deleted", func() bool {
		r.clock.Move(manifest.Grace)
		return len(r.objects()) == n
	})
}

func anyTable(log.TableID) bool { return true }

var stride = flag.Int("stride", 7, "TestStorage crashes at every n-th step")

func TestStorage(t *testing.T) {
	suite.Needs(t, "SeaweedFS")
	t.Parallel()
	server := s3test.Start(t)
	t.Run("deletion", func(t *testing.T) { testDeletion(t, server) })
	t.Run("pins", func(t *testing.T) {
		r := newRemoteRig(t, server, vfs.NewMem(), smallFiles)
		r.restart(true)
		testPins(r.rig, r.people, func() {
			if err := r.files.Erase(t.Context(), anyTable); err != nil {
				t.Fatal(err)
			}
		})
	})
	t.Run("snapshot crash", func(t *testing.T) { crashSnapshots(t, server, *stride, false) })
	t.Run("snapshot stall", func(t *testing.T) { crashSnapshots(t, server, *stride, true) })
	for n, more := 0, true; more && !t.Failed(); n += *stride {
		more = false
		t.Run(fmt.Sprint("crash of purge at ", n), func(t *testing.T) { more = crashRemotePurgeAt(t, server, n) })
	}
	for _, kind := range []string{job.Flush, job.Compact} {
		for n, more := 0, true; more && !t.Failed(); n += *stride {
			more = false
			t.Run(fmt.Sprint("crash of ", kind, " at ", n), func(t *testing.T) { more = crashRemoteAt(t, server, kind, n) })
		}
		for name, fault := range map[string]s3test.Fault{"503": s3test.Unavailable, "lost reply": s3test.LoseReply, "stall": s3test.Stall} {
			for n, more := 0, true; more && !t.Failed(); n += *stride {
				more = false
				t.Run(fmt.Sprint(name, " in ", kind, " at ", n), func(t *testing.T) { more = outageAt(t, server, kind, fault, n) })
			}
		}
	}
}

// crashRemoteAt is crashAt with two more steps for each request: before and after it takes effect.
func crashRemoteAt(t *testing.T, server *s3test.Server, kind string, n int) bool {
	mem, broken, rng := vfs.NewCrashableMem(), &fault{left: -1, crash: true}, rand.New(rand.NewPCG(1, 2))
	r := newRemoteRig(t, server, errorfs.Wrap(mem, broken), func(o *Options) {
		if o.Writer = (faultyWriter{o.Writer, broken}); kind == job.Compact {
			smallFiles(o)
		}
	})
	syncRoot(t, mem)
	r.restart(false)
	r.proxy.Choose(func(*http.Request) s3test.Fault {
		if broken.step() != nil {
			return s3test.Unavailable
		} else if broken.step() != nil {
			return s3test.LoseReply
		}
		return s3test.None
	})
	r.withFlusher(func(f *Flusher) {
		r.scribble(rng, r.people, 30)
		r.flush(f, r.people)
		if r.scribble(rng, r.people, 30); kind == job.Flush {
			broken.left = n
			_, _ = flushAndWait(t, f, r.people)
			return
		}
		r.flush(f, r.people)
		broken.left = n
		_, _ = r.compact(f, r.people)
	})
	r.files.Close()
	hit := broken.heal()

	r.fs = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: n % 3 * 50, RNG: rng})
	r.checkRecovery()
	return hit
}

// outageAt injects a fault from the n-th request of a job on, and then crashes the node. The job starts
// with an empty cache, so the requests include downloads. It reports whether there was such a request.
func outageAt(t *testing.T, server *s3test.Server, kind string, fault s3test.Fault, n int) bool {
	mem, rng := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 2))
	r := newRemoteRig(t, server, mem, smallFiles)
	syncRoot(t, mem)
	r.restart(false)
	var requests atomic.Int64
	r.withFlusher(func(f *Flusher) {
		r.scribble(rng, r.people, 30)
		r.flush(f, r.people)
		if r.scribble(rng, r.people, 30); kind == job.Compact {
			r.flush(f, r.people)
		}
		if err := mem.RemoveAll("cache/data"); err != nil {
			t.Fatal(err)
		}
		files := r.files
		r.proxy.Choose(func(*http.Request) s3test.Fault {
			if requests.Add(1) <= int64(n) {
				return s3test.None
			}
			if fault == s3test.Stall { // the node stops while it waits for the response
				files.Close()
			}
			return fault
		})
		if kind == job.Flush {
			_, _ = flushAndWait(t, f, r.people)
		} else {
			_, _ = r.compact(f, r.people)
		}
	})
	r.files.Close()
	r.proxy.Set(s3test.None)
	r.fs = mem.CrashClone(vfs.CrashCloneCfg{RNG: rng})
	r.checkRecovery()
	return requests.Load() > int64(n)
}

// checkRecovery restarts the node, and checks that nothing is lost, duplicated or orphaned.
func (r *remoteRig) checkRecovery() {
	r.restart(true)
	r.withFlusher(func(f *Flusher) {
		<-f.recovered
		r.allJobsEnd(f)
		r.flush(f, r.people)
	})
	r.awaitObjects(len(r.manifest(r.people).Files))
	r.check(r.people)
	if problems := r.files.Verify(r.t.Context()); len(problems) > 0 {
		r.t.Error(problems)
	}
}

func testDeletion(t *testing.T, server *s3test.Server) {
	r := newRemoteRig(t, server, vfs.NewMem(), smallFiles)
	r.restart(false)
	compact := func(f *Flusher) {
		for i := range int64(2) {
			r.mustWrite(person(r.rig, r.people, "ada", i))
			r.flush(f, r.people)
		}
		r.mustCompact(f, r.people)
	}
	r.withFlusher(compact)
	remain := func(why string) {
		after := r.rounds.Load() + 3 // one may belong to a forgotten storage
		eventually(t, "a whole round of maintenance has run", func() bool { return r.rounds.Load() >= after })
		if objects := r.objects(); len(objects) != 3 {
			t.Fatalf("%s: the bucket has %v", why, objects)
		}
	}
	r.clock.Move(time.Hour)
	remain("on a follower")
	r.restart(true)
	remain("on a new leader")
	release := r.files.Hold()
	r.clock.Move(time.Hour)
	remain("during a backup")
	if r.files.Erase(t.Context(), anyTable) == nil {
		t.Error("files were erased during a backup")
	}
	release()
	r.awaitObjects(1)

	// Neither an operator's object nor a file that may still be committed is garbage.
	pending := strings.Replace(r.objects()[0], "/3-", "/99-", 1)
	r.restart(false)
	r.withFlusher(compact)
	if err := cmp.Or(server.Put(t.Context(), r.folder()+"/"+pending, "x"), server.Put(t.Context(), r.folder()+"/notes", "x"),
		r.files.Erase(t.Context(), anyTable)); err != nil {
		t.Fatal(err)
	}
	remain("after Erase")

	// A dropped storage is forgotten once it is empty.
	other := r.storage
	other.ID, other.Name, other.Dropped = catalog.NewStorageID(), "other", clock.Micros(r.clock)
	r.putStorage(other)
	r.restart(true)
	eventually(t, "the storage is forgotten", func() bool {
		r.clock.Move(time.Minute)
		return len(r.m.Catalog().Storages()) == 1
	})
	r.clock.Move(time.Hour)
	remain("after a listing")
}

func TestPinnedFilesAreKept(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), smallFiles)
	testPins(r, r.createTable(people(1)), func() {})
}

// testPins keeps a replaced file across a restart. settle completes deletions.
func testPins(r *rig, table *catalog.Table, settle func()) {
	write := func(b *mutation.Batch, err error) {
		if err != nil {
			r.t.Fatal(err)
		}
		r.mustWrite(b.Mutations...)
	}
	want := func(f *Flusher, n int) {
		removal := f.garbage.RemoveObsolete()
		settle()
		if paths, err := r.store().List(""); len(paths) != n {
			r.t.Fatalf("the store has %v (%v, %v), want %d files", paths, removal, err, n)
		}
	}
	r.withFlusher(func(f *Flusher) {
		r.mustWrite(person(r, table, "ada", 1))
		r.flush(f, table)
		files := []manifest.SnapshotFile{{Path: r.manifest(table).Files[0].Path}}
		write(manifest.Pin(r.view(), &manifest.Snapshot{Table: table.ID, Flush: 1, Files: files, Expires: time.Now().Add(time.Hour).UnixMicro()}))
		r.mustWrite(person(r, table, "ada", 2))
		r.mustCompact(f, table)
		want(f, 2)
	})
	r.withFlusher(func(f *Flusher) {
		<-f.recovered
		want(f, 2)
		write(manifest.Unpin(r.view(), table.ID))
		want(f, 1)
	})
}
