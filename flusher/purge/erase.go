package purge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Erasure asks a node to erase the data that is no longer in use at Position: that of the tables in
// Before, of dropped tables, and of the state store and the Raft log.
type Erasure struct {
	Job      string `json:"job,omitempty"`
	Position string `json:"position"`
	// Before has the offset of each partition below which no segment may remain.
	Before map[log.TableID]map[log.PartitionID]log.Offset `json:"before,omitempty"`
	// Layout identifies the placement of the groups, and is 0 if none is placed. A move can bring old data to
	// a node that has erased its files, so the erasure is repeated for each layout.
	Layout uint64 `json:"layout,omitempty"`
}

// eraseNodes is the last step. A node answers with a VersionConflict if a file that it has to erase is
// still in use. Segments end at different offsets on each node, so the leader cannot foresee that.
func (p *purge) eraseNodes(ctx context.Context) error {
	if len(p.Pending) > 0 { // another node has begun to cut the logs again
		if err := p.eachPending(ctx, p.cutAgain); err != nil {
			return err
		}
		if err := p.save(ctx); err != nil {
			return err
		}
	}
	if err := p.clearIfDropped(ctx); err != nil {
		return err
	}
	if err := p.options.Garbage.DropUnusedStaging(ctx); err != nil {
		return err
	}
	if err := p.forgetDropped(ctx); err != nil {
		return err
	}
	p.Job, p.Layout = p.status.ID, p.layout()
	err := p.options.Cluster.EraseEverywhere(ctx, p.Erasure)
	if err == nil && p.options.Cluster.Placement() != nil {
		if _, err = p.options.Cluster.Barrier(ctx); err == nil && p.layout() != p.Layout {
			err = errMoving
		}
	}
	if !problem.Is(err, problem.VersionConflict) {
		return err
	}
	p.Pending = p.affected()
	return cmp.Or(p.eachPending(ctx, p.cutAgain), err)
}

var errMoving = errors.New("the replicas of a Raft group are changing")

func (p *purge) cutAgain(ctx context.Context, id log.TableID) error {
	if t := p.lookUp(id); t != nil {
		return p.cut(ctx, t)
	}
	return nil
}

// clearIfDropped makes a drop of the purged table final, because the other steps skip such a table.
func (p *purge) clearIfDropped(ctx context.Context) error {
	return p.options.Garbage.ClearDropped(ctx, func(t *catalog.Table) bool { return t.ID == p.table })
}

// erasures runs the erasures of a node one at a time. They outlast the leader's requests.
type erasures struct {
	queue chan *erasureRun

	mu   sync.Mutex
	runs map[string]*erasureRun // by job
}

type erasureRun struct {
	Erasure
	done chan struct{}
	err  error
}

// erasureWait is how long Erase waits for a result.
const erasureWait = 2 * time.Second

// Erase starts an erasure on this node, and returns nil if it is complete. The caller repeats the call
// until then.
func (pg *Purger) Erase(ctx context.Context, e Erasure) error {
	unfinished, err := job.Purges(pg.node)
	if err != nil {
		return err
	}
	run := pg.erasures.start(e, unfinished)
	if run == nil {
		return errors.New("it is erasing for other purges")
	}
	select {
	case <-run.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(erasureWait):
		return errors.New("it is erasing its files")
	}
	if run.err != nil {
		pg.erasures.mu.Lock()
		defer pg.erasures.mu.Unlock()
		delete(pg.erasures.runs, e.Job)
	}
	return run.err
}

// start returns the run of e, or nil if too many are waiting. It forgets the runs of ended purges.
func (all *erasures) start(e Erasure, unfinished map[string]log.TableID) *erasureRun {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.runs, func(job string, _ *erasureRun) bool { return job != e.Job && unfinished[job] == 0 })
	if last := all.runs[e.Job]; last == nil || last.Layout != e.Layout {
		delete(all.runs, e.Job)
		run := &erasureRun{Erasure: e, done: make(chan struct{})}
		select {
		case all.queue <- run:
			all.runs[e.Job] = run
		default:
		}
	}
	return all.runs[e.Job]
}

func (pg *Purger) runErasures(life context.Context) {
	for {
		select {
		case <-life.Done():
			return
		case run := <-pg.erasures.queue:
			run.err = pg.eraseHere(life, run.Erasure)
			close(run.done)
		}
	}
}

// eraseHere fails if this node begins or ceases to serve a group meanwhile, because each part of the erasure
// skips the groups that are not served.
func (pg *Purger) eraseHere(ctx context.Context, e Erasure) error {
	var changed <-chan struct{}
	if e.Layout != 0 {
		changed = pg.placement().Changed()
	}
	err := pg.options.Cluster.EraseHere(ctx, e, func() error { return pg.eraseDataFiles(ctx, e) })
	select {
	case <-changed:
		return errMoving
	default:
		return err
	}
}

// eraseDataFiles deletes unlisted data files without a grace period.
func (pg *Purger) eraseDataFiles(ctx context.Context, e Erasure) error {
	paths, err := pg.node.Store.List(manifest.DataFolder)
	if err != nil {
		return err
	}
	// A file can arrive before the definition of its table.
	if _, err := pg.options.Cluster.Barrier(ctx); err != nil {
		return err
	}
	held := log.AllGroups
	if e.Layout != 0 {
		held = pg.placement().Held()
	}
	unused, err := host.Read(pg.node, func(v *materializer.View) ([]string, error) { return e.unusedOf(v, held, paths) })
	if err == nil {
		err = pg.options.Garbage.Remove(ctx, unused)
	}
	if err == nil {
		paths, err = pg.node.Store.List(manifest.DataFolder)
	}
	for _, path := range unused {
		if _, found := slices.BinarySearch(paths, path); found && err == nil {
			return fmt.Errorf("a backup still needs %s", path)
		}
	}
	return err
}

// firstReleaseFile matches data files whose folder has no job ID.
var firstReleaseFile = regexp.MustCompile(`^[^/]+/\w*\.\w*-\d+/\d+/[^/]+\.parquet$`)

// unusedOf returns the paths to erase. A file with a higher number than its manifest may yet be
// committed, and has no removed changes. No file of a group is in use unless this node holds a replica.
func (e *Erasure) unusedOf(v *materializer.View, held log.GroupSet, paths []string) ([]string, error) {
	listed, err := manifest.ServedPaths(v)
	if err != nil {
		return nil, err
	}
	pinned, err := manifest.ServedPinned(v) // by snapshots that follow the rewrite
	if err != nil {
		return nil, err
	}
	maps.Copy(listed, pinned)
	numbers, err := manifest.ServedVersions(v)
	return slices.DeleteFunc(paths, func(path string) bool {
		id, number := manifest.ParsePath(path)
		_, used := listed[path]
		dropped := v.Catalog().StoredTable(id) == nil
		own := manifest.IsDataFile(path) || e.Before[id] != nil && firstReleaseFile.MatchString(path)
		if !v.Serves(id) {
			return !own || held.Has(v.Catalog().GroupOf(log.Partition{Table: id}))
		}
		return used || !own || !dropped && (e.Before[id] == nil || number > numbers[id])
	}), err
}
