package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Files makes every node hold the local data files of its Raft groups. The node that flushes spreads new ones before
// it commits them, so that a majority has what a manifest names; a node that was away fetches what it
// lacks. Safe for concurrent use.
type Files struct {
	cluster *Cluster
	store   objstore.Store
	fetches singleflight.Group // by path
	repairs chan []file        // found missing or damaged by a check
	failing sync.Map           // targets that did not complete their last fetch
	unused  unusedFiles
}

// newFiles returns the Files of a node whose own lie in store.
func newFiles(c *Cluster, store objstore.Store) *Files {
	return &Files{cluster: c, store: store, repairs: make(chan []file, 16)}
}

// fetchStall is how long a fetch may receive nothing before it is given up.
const fetchStall = 30 * time.Second

// watchdog is a writer that restarts a timer.
type watchdog struct{ timer *time.Timer }

func (w watchdog) Write(p []byte) (int, error) {
	w.timer.Reset(fetchStall)
	return len(p), nil
}

// file is what one node tells another of a data file.
type file struct {
	Path     string `json:"path"`
	Bytes    int64  `json:"bytes"`
	Checksum []byte `json:"checksum"` // SHA-256
}

// spreading is a node's request to another to take files that it has.
type spreading struct {
	From  string `json:"from"` // target
	Files []file `json:"files"`
}

func filesOf(named []manifest.File) []file {
	files := make([]file, len(named))
	for i, f := range named {
		files[i] = file{Path: f.Path, Bytes: f.Bytes, Checksum: f.Checksum}
	}
	return files
}

// spreadTimeout bounds how long another node may take to fetch the files of one flush.
const spreadTimeout = 10 * time.Minute

// Spread returns when a majority of the voters of their table's group has the files durably. Nodes
// that do not answer get them later.
func (f *Files) Spread(ctx context.Context, named []manifest.File) error {
	c := f.cluster
	if named = localFiles(c.o.State.Catalog(), named); c.o.Net == nil || len(named) == 0 {
		return nil
	}
	members, err := c.membersAfterRemoval(ctx, finishTimeout)
	if err != nil {
		return fmt.Errorf("spread data files: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	q := spreading{From: c.o.Identity.Target, Files: filesOf(named)}
	voters := slices.DeleteFunc(members.In(groupOfFile(c.o.State.Catalog(), named[0].Path)), func(m log.Member) bool { return !m.Voter })
	answers := make(chan error, len(voters))
	have := 0
	for _, m := range voters {
		if m.Replica == c.o.Identity.Replica {
			have++
			continue
		}
		c.owned.Go(func() {
			var done struct{}
			answers <- c.caller.callLong(ctx, m.Target, pathSpread, q, &done)
		})
	}
	var failed []error
	for need := len(voters)/2 + 1; have < need; {
		if len(voters)-len(failed) < need {
			return problem.New(problem.Overloaded, "the data files could not be copied to a majority of the nodes").Because(errors.Join(failed...))
		}
		if err := <-answers; err != nil {
			failed = append(failed, err)
		} else {
			have++
		}
	}
	return nil
}

// take answers Spread: it fetches what this node lacks.
func (f *Files) take(ctx context.Context, q spreading) (struct{}, error) {
	for _, one := range q.Files {
		if err := f.fetch(ctx, one, []string{q.From}); err != nil {
			return struct{}{}, err
		}
	}
	return struct{}{}, f.noteLate(q.Files)
}

// Ensure returns when the named files are on this node, except for those in storages.
func (f *Files) Ensure(ctx context.Context, named []manifest.File) error {
	if f.cluster.o.Net == nil {
		return nil
	}
	var from []string
	for _, one := range filesOf(localFiles(f.cluster.o.State.Catalog(), named)) {
		if f.has(one) {
			continue
		}
		if from == nil {
			var err error
			if from, err = f.others(); err != nil {
				return err
			}
		}
		if err := f.fetch(ctx, one, from); err != nil {
			if ctx.Err() == nil {
				f.reportLost(one)
			}
			return cmp.Or(context.Cause(ctx), errUnavailable(one, err))
		}
	}
	return nil
}

// errUnavailable explains to a user that a file could not be fetched.
func errUnavailable(one file, cause error) error {
	if errors.Is(cause, errLost) {
		return problem.New(problem.Internal, "data file %s is lost: no node has an intact copy", one.Path).
			WithHint(manifest.RepairHint).Because(cause)
	}
	return problem.New(problem.NotReady, "data file %s is not on this node and could not be fetched", one.Path).
		WithHint("start the nodes that are down, or use another node").Because(cause)
}

// others lists the targets of the other nodes that have run, those that answer first.
func (f *Files) others() ([]string, error) {
	nodes, err := f.cluster.Nodes()
	if err != nil {
		return nil, err
	}
	up, down := []string{}, []string{}
	for _, n := range nodes {
		switch {
		case n.ID == f.cluster.o.Identity.Node || n.State != running:
		case f.cluster.down(n.ID):
			down = append(down, n.Target)
		default:
			up = append(up, n.Target)
		}
	}
	return append(up, down...), nil
}

// has reports whether the file is here. A path is used once, and only whole files get theirs, so
// the size is enough. Only intact finds later damage.
func (f *Files) has(one file) bool {
	r, err := f.store.Open(one.Path)
	if err != nil {
		return false
	}
	defer r.Close()
	return r.Size() == one.Bytes
}

// fetch gets a file that is not here from one of the targets.
func (f *Files) fetch(ctx context.Context, one file, from []string) error {
	return f.shareCopy(one.Path, func() error {
		if f.has(one) {
			return nil
		}
		return f.copyFromAny(ctx, one, from)
	})
}

// shareCopy calls get, unless a concurrent call for the same file succeeds. The failure of that call does
// not count, because it may have been canceled, or have asked other nodes.
func (f *Files) shareCopy(path string, get func() error) error {
	for {
		own := false
		_, err, _ := f.fetches.Do(path, func() (any, error) {
			own = true
			return nil, get()
		})
		if own || err == nil {
			return err
		}
	}
}

// Replace puts another node's copy in the place of a file that is damaged here.
func (f *Files) Replace(ctx context.Context, damaged manifest.File) error {
	if f.cluster.o.Net == nil {
		return errors.New("there is no other node")
	}
	return f.replace(ctx, filesOf([]manifest.File{damaged})[0])
}

func (f *Files) replace(ctx context.Context, damaged file) error {
	from, err := f.others()
	if err != nil {
		return err
	}
	err = f.shareCopy(damaged.Path, func() error { return f.copyFromAny(ctx, damaged, from) })
	if err == nil {
		f.cluster.o.Logger.Warn("a data file was damaged and is replaced by another node's copy", "file", damaged.Path)
	}
	return err
}

// copyFromAny copies a file from the first of the targets that gives it whole.
func (f *Files) copyFromAny(ctx context.Context, one file, targets []string) error {
	errs, lost := []error{fmt.Errorf("no other node gives data file %s", one.Path)}, true
	for _, target := range f.failingLast(targets) {
		err := f.copy(ctx, one, target)
		if err == nil || errors.Is(err, errNoCopy) {
			f.failing.Delete(target)
		} else if ctx.Err() == nil {
			f.failing.Store(target, nil)
		}
		if err == nil {
			return nil
		}
		errs, lost = append(errs, err), lost && errors.Is(err, errNoCopy)
	}
	if lost {
		errs[0] = fmt.Errorf("%w %s", errLost, one.Path)
	}
	return errors.Join(errs...)
}

// failingLast reorders targets, so that an unresponsive node does not delay every file by fetchStall.
func (f *Files) failingLast(targets []string) []string {
	var first, last []string
	for _, target := range targets {
		if _, failed := f.failing.Load(target); failed {
			last = append(last, target)
		} else {
			first = append(first, target)
		}
	}
	return append(first, last...)
}

func (f *Files) copy(ctx context.Context, one file, target string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := watchdog{time.AfterFunc(fetchStall, cancel)}
	defer stalled.timer.Stop()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target+pathFiles+one.Path, http.NoBody)
	if err != nil {
		return err
	}
	reply, err := f.cluster.caller.client.Do(r)
	if err != nil {
		return fmt.Errorf("fetch %s from %s: %w", one.Path, target, err)
	}
	defer reply.Body.Close()
	if reply.StatusCode == http.StatusNotFound {
		return fmt.Errorf("fetch %s from %s: %w", one.Path, target, errNoCopy)
	}
	if reply.StatusCode != http.StatusOK {
		return fmt.Errorf("fetch %s from %s: %s", one.Path, target, reply.Status)
	}
	o, err := f.store.Create(one.Path)
	if err != nil {
		return err
	}
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(o, sum, stalled), io.LimitReader(reply.Body, one.Bytes+1))
	if err == nil && (n != one.Bytes || !bytes.Equal(sum.Sum(nil), one.Checksum)) {
		err = fmt.Errorf("%d bytes with another checksum than the manifest's came: %w", n, errNoCopy)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("fetch %s from %s: %w", one.Path, target, err), o.Abort())
	}
	return o.Commit()
}

// serve answers fetch.
func (f *Files) serve(w http.ResponseWriter, r *http.Request) {
	path := r.PathValue("path")
	if !strings.HasPrefix(path, manifest.DataFolder+"/") {
		http.Error(w, "no data file", http.StatusNotFound)
		return
	}
	o, err := f.store.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // a storage may have lost it
		o, err = f.store.Open(filestore.CacheFolder + "/" + path)
	}
	if err != nil {
		status := http.StatusInternalServerError
		if errors.Is(err, fs.ErrNotExist) {
			status = http.StatusNotFound
		}
		http.Error(w, err.Error(), status)
		return
	}
	defer o.Close()
	http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(o, 0, o.Size()))
}

// groupOfFile returns the Raft group of a data file's table.
func groupOfFile(c *catalog.Catalog, path string) log.GroupID {
	id, _ := manifest.ParsePath(path)
	return c.GroupOf(log.Partition{Table: id})
}

// localFiles omits the files in storages, which all nodes share.
func localFiles(c *catalog.Catalog, files []manifest.File) []manifest.File {
	return slices.DeleteFunc(slices.Clone(files), func(f manifest.File) bool { return manifest.StorageOf(c, f.Path) != nil })
}

// BackupElsewhere reports whether another node that answers is making a backup.
func (c *Cluster) BackupElsewhere(ctx context.Context) bool {
	nodes, err := c.Nodes()
	return err != nil || slices.ContainsFunc(nodes, func(n Node) bool {
		var st State
		return n.ID != c.o.Identity.Node && c.ask(ctx, n, &st) == nil && st.BackingUp
	})
}
