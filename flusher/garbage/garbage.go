// Package garbage deletes the data files that no manifest names: replaced and expired files, the
// orphans of interrupted jobs, and the files of dropped tables.
package garbage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Collector deletes data files. It is safe for concurrent use.
type Collector struct {
	node  *host.Node
	grace time.Duration

	// No manifest names the obsolete files, but a query that began earlier may still read them. The
	// next start removes those that are left when the process ends.
	mu       sync.Mutex
	obsolete []obsoleteFile // oldest first
}

// New returns a Collector that keeps obsolete files for grace, unless that is negative.
func New(n *host.Node, grace time.Duration) *Collector { return &Collector{node: n, grace: grace} }

type obsoleteFile struct {
	path  string
	since time.Time
}

// MarkObsolete schedules the removal of files after the grace period.
func (g *Collector) MarkObsolete(files []manifest.File) {
	since := g.node.Clock.Now()
	g.mu.Lock()
	for i := range files {
		g.obsolete = append(g.obsolete, obsoleteFile{path: files[i].Path, since: since})
	}
	g.mu.Unlock()
	if g.grace < 0 {
		if err := g.RemoveObsolete(); err != nil {
			g.node.Logger.Warn("data files without use not removed", "error", err)
		}
	}
}

// RemoveObsolete removes the obsolete files that no query and no snapshot needs.
func (g *Collector) RemoveObsolete() error {
	due, err := g.takeDue()
	if err != nil {
		return err
	}
	return g.delete(due)
}

// takeDue returns and forgets the obsolete files that may be deleted now.
func (g *Collector) takeDue() (due []string, _ error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, grace := g.node.Clock.Now(), g.grace
	if g.node.Full() {
		grace = min(grace, manifest.FullDiskGrace)
	}
	if len(g.obsolete) == 0 || !clock.Elapsed(g.obsolete[0].since, now, grace) {
		return nil, nil
	}
	pins, err := host.Read(g.node, readPins)
	if err != nil {
		return nil, fmt.Errorf("read the files of snapshots: %w", err)
	}
	g.obsolete = slices.DeleteFunc(g.obsolete, func(o obsoleteFile) bool {
		if !pins.knows(o.path) { // the nodes of its group find it again
			return true
		}
		if pins.mayNeed(o.path) || !clock.Elapsed(o.since, now, grace) {
			return false
		}
		due = append(due, o.path)
		return true
	})
	return due, nil
}

// pins has the files that snapshots need, as of one view.
type pins struct {
	catalog *catalog.Catalog
	paths   map[string]struct{}
}

func readPins(v *materializer.View) (pins, error) {
	paths, err := manifest.ServedPinned(v)
	return pins{v.Catalog(), paths}, err
}

// knows reports whether the view has served the Raft group of a file.
func (p pins) knows(path string) bool {
	id, _ := manifest.ParsePath(path)
	return p.catalog.Serves(id)
}

func (p pins) mayNeed(path string) bool {
	_, pinned := p.paths[path]
	return pinned || !p.knows(path)
}

// errNotDeleted marks the error of files whose deletion will be retried.
var errNotDeleted = errors.New("unused data files were not deleted")

// delete deletes as many files as it can. The others become obsolete, so that they are tried again
// after the grace period.
func (g *Collector) delete(paths []string) (first error) {
	for _, path := range paths {
		if err := g.node.Store.Delete(path); err != nil {
			g.mu.Lock()
			g.obsolete = append(g.obsolete, obsoleteFile{path: path, since: g.node.Clock.Now()})
			g.mu.Unlock()
			first = cmp.Or(first, fmt.Errorf("%w: %w", errNotDeleted, err))
		}
	}
	return first
}

// deferPinned marks the files that snapshots need as obsolete, and returns the others.
func (g *Collector) deferPinned(paths []string) (others []string, err error) {
	pins, err := host.Read(g.node, readPins)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		if pins.mayNeed(path) {
			g.MarkObsolete([]manifest.File{{Path: path}})
		} else {
			others = append(others, path)
		}
	}
	return others, nil
}

// RemoveOrphans deletes the data files that no manifest names. A commit that an earlier run has
// sent might still be on its way and name them: the tables they belong to are fenced first, so such
// a commit is refused.
func (g *Collector) RemoveOrphans(ctx context.Context) error {
	paths, err := g.node.Store.List(manifest.DataFolder)
	if err != nil {
		return err
	}
	duties := g.node.Duties()
	paths = slices.DeleteFunc(paths, func(path string) bool { // another node may be about to commit it
		id, _ := manifest.ParsePath(path)
		return !duties.Has(id)
	})
	orphans, err := host.Read(g.node, func(v *materializer.View) ([]string, error) { return orphansAmong(v, paths) })
	if err != nil || len(orphans) == 0 {
		return err
	}
	fenced := map[log.TableID]bool{}
	for _, o := range orphans {
		if id, _ := manifest.ParsePath(o); !fenced[id] {
			fenced[id] = true
			if err := g.fence(ctx, id); err != nil {
				return err
			}
		}
	}
	orphans, err = host.Read(g.node, func(v *materializer.View) ([]string, error) { return orphansAmong(v, orphans) })
	if err != nil {
		return err
	}
	if orphans, err = g.deferPinned(orphans); err != nil {
		return err
	}
	switch err := g.Remove(ctx, orphans); {
	case errors.Is(err, errNotDeleted): // all jobs wait for this call
		g.node.Logger.Warn("orphaned data files remain, and will be tried again", "error", err)
		return nil
	case err != nil:
		return err
	}
	for _, o := range orphans {
		g.node.Logger.Info("orphaned data file removed", "path", o)
	}
	return nil
}

// Remove deletes data files that the state no longer names, once that state is durable.
func (g *Collector) Remove(ctx context.Context, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	if err := g.node.Log.PrepareRemoval(ctx); err != nil {
		return err
	}
	return g.delete(paths)
}

// orphansAmong returns the data files that no manifest names. It omits those of tables whose creation
// this node has not applied yet, because these cannot be fenced.
func orphansAmong(v *materializer.View, paths []string) (orphans []string, err error) {
	named, err := manifest.ServedPaths(v)
	if err != nil {
		return nil, err
	}
	for _, p := range paths {
		id, _ := manifest.ParsePath(p)
		created := v.Catalog().StoredTable(id) != nil || v.Catalog().WasDropped(id)
		if _, ok := named[p]; !ok && created && v.Serves(id) && manifest.IsDataFile(p) {
			orphans = append(orphans, p)
		}
	}
	return orphans, nil
}

// fence makes commits fail that were built before it.
func (g *Collector) fence(ctx context.Context, id log.TableID) error {
	b, err := host.Read(g.node, func(v *materializer.View) (b *mutation.Batch, err error) {
		if t := v.Catalog().StoredTable(id); t != nil && id >= catalog.FirstUserTable {
			b, err = manifest.Fence(v, t)
		}
		return b, err
	})
	if err != nil || b == nil {
		return err
	}
	if _, err := g.node.Writer.Write(ctx, b); err != nil {
		return fmt.Errorf("fence manifest of table %d: %w", id, err)
	}
	return nil
}

// ClearDropped makes the drops of the unwanted tables final.
func (g *Collector) ClearDropped(ctx context.Context, unwanted func(*catalog.Table) bool) error {
	all, err := ddl.Edit(g.node.State.Catalog()).ClearDropped(unwanted).Result()
	if err != nil {
		return err
	}
	const perBatch = 500
	for some := range slices.Chunk(all, perBatch) {
		if err := g.node.Attempt(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: some, Propose: log.ProposeOptions{FreesSpace: true}}); err != nil {
			return fmt.Errorf("delete dropped tables: %w", err)
		}
		g.node.Logger.Info("dropped tables were deleted and can no longer be restored", "tables", len(some))
	}
	return nil
}

// DropUnusedStaging drops the staging topics that were kept for tables which can no longer be restored.
func (g *Collector) DropUnusedStaging(ctx context.Context) error {
	c, used := g.node.State.Catalog(), map[log.TableID]bool{}
	for _, t := range c.StoredTables() {
		if staging := c.Topics().StagingOf(t); staging != nil {
			used[staging.ID] = true
		}
	}
	for t := range c.TablesIn(catalog.TopicNamespace) {
		if t.Topic == nil || !t.Topic.Staging || used[t.ID] {
			continue
		}
		drop, err := ddl.Edit(c).DropTable(t, true).Result()
		if err == nil {
			err = g.node.Attempt(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: drop, Propose: log.ProposeOptions{FreesSpace: true}})
		}
		if err != nil && g.node.State.Catalog().TableByID(t.ID) != nil { // otherwise a concurrent call has dropped it
			return fmt.Errorf("drop %s: %w", t.QualifiedName(), err)
		}
	}
	return nil
}

// ForgetDropped removes the manifests of the tables in some Raft groups that are gone, then their files.
func (g *Collector) ForgetDropped(ctx context.Context, groups log.GroupSet) error {
	var paths []string
	batches, err := host.Read(g.node, func(v *materializer.View) (batches []*mutation.Batch, err error) {
		batches, paths, err = dropped(v, groups)
		return batches, err
	})
	if err != nil {
		return err
	}
	for _, b := range batches {
		if _, err := g.node.Writer.Write(ctx, b); err != nil {
			return err
		}
	}
	return g.Remove(ctx, paths)
}

func dropped(v *materializer.View, groups log.GroupSet) (batches []*mutation.Batch, paths []string, err error) {
	tables, err := manifest.ServedTables(v)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range tables {
		if !v.Catalog().WasDropped(id) || !groups.Has(v.Catalog().GroupOf(log.Partition{Table: id})) {
			continue
		}
		files, err := manifest.Objects(v, id)
		if err != nil {
			return nil, nil, err
		}
		for i := range files {
			paths = append(paths, files[i].Path)
		}
		bs, err := manifest.Forget(v, id, manifest.DefaultBatchBytes)
		if err != nil {
			return nil, nil, err
		}
		batches = append(batches, bs...)
	}
	return batches, paths, nil
}
