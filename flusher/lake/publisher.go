package lake

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Log reads changes. *log.Log implements it.
type Log interface {
	Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error)
}

// Writer applies batches. *materializer.Writer implements it.
type Writer interface {
	Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error)
}

// Options configures a Publisher. All fields are required.
type Options struct {
	Clock  clock.Clock
	Log    Log
	State  *materializer.Materializer
	Writer Writer
	// Open opens a data file, which may be on another node or in a storage.
	Open func(context.Context, manifest.File) (objstore.Reader, error)
	// Age is how long a snapshot is kept after Load has returned it as the current one.
	Age time.Duration
	// Cluster is the ID of the cluster, and Upgraded reports whether it has feature.Safeguards.
	Cluster  string
	Upgraded func() bool
}

// Publisher publishes snapshots and derives their files. It is safe for concurrent use.
type Publisher struct {
	options   Options
	indexes   *cache[string, *fileIndex]
	rendered  *cache[snapshotKey, rendering]
	snapshots *cache[log.TableID, *snapshotList]
	turns     sync.Map // a lock for each table ID: concurrent requests do not repeat each other's work
}

// cacheBytes is the size of each cache.
const cacheBytes = 64 << 20

// New returns a Publisher. It does nothing in the background.
func New(o Options) *Publisher {
	return &Publisher{
		options: o, indexes: newCache[string, *fileIndex](cacheBytes), rendered: newCache[snapshotKey, rendering](cacheBytes),
		snapshots: newCache[log.TableID, *snapshotList](cacheBytes),
	}
}

// ErrNeedsCompaction reports that a table can be published only after a full compaction.
var ErrNeedsCompaction = errors.New("lake: the data files must be rewritten")

// attempts is how often Load tries to publish a table whose manifest keeps changing.
const attempts = 5

// crowded is the number of snapshots from which a table gets at most that many new ones in each
// Options.Age.
const crowded = 100

// Load returns the metadata of a table, and first publishes its last flush if that is necessary.
// While the files end at no position of the log, the previous snapshot remains the current one.
func (p *Publisher) Load(ctx context.Context, t *catalog.Table) (*Metadata, error) {
	release, err := p.takeTurn(ctx, t.ID)
	if err != nil {
		return nil, err
	}
	defer release()
	l := p.currentLayout()
	for range attempts {
		var snapshots []*manifest.Snapshot
		if snapshots, err = p.update(ctx, t); err == nil && len(snapshots) > 0 {
			// An unavailable file must fail this request: DuckDB can hang if a manifest list fails.
			_, err = p.renderLocked(ctx, l, t, snapshots[len(snapshots)-1])
		}
		if err == nil {
			return newMetadata(l, t, snapshots), nil
		}
		if !IsRace(err) {
			return nil, err
		}
	}
	return nil, problem.New(problem.Overloaded, "%s changed repeatedly while it was published", t.QualifiedName()).WithHint("try again").Because(err)
}

// HasSnapshot reports whether t has a snapshot that can be read with its current columns.
func (p *Publisher) HasSnapshot(t *catalog.Table) (bool, error) {
	list, err := p.listSnapshots(t)
	return err == nil && list.last() != nil, err
}

// IsRace reports whether err results from a flush, retention, expiry, a purge or another node's
// publication.
func IsRace(err error) bool {
	p := problem.As(err)
	return p != nil && slices.Contains([]problem.Code{problem.VersionConflict, problem.DuplicateKey, problem.KeyNotFound, problem.NotFound, problem.Trimmed}, p.Code)
}

func (p *Publisher) takeTurn(ctx context.Context, t log.TableID) (release func(), err error) {
	entry, _ := p.turns.LoadOrStore(t, make(chan struct{}, 1))
	turn := entry.(chan struct{})
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// update publishes or extends the current snapshot, and returns all readable ones.
func (p *Publisher) update(ctx context.Context, t *catalog.Table) ([]*manifest.Snapshot, error) {
	number, err := manifest.InView(p.options.State, func(v *materializer.View) (int64, error) { return manifest.Version(v, t.ID) })
	if err != nil || number == 0 {
		return nil, err
	}
	list, err := p.listSnapshots(t)
	if err != nil {
		return nil, err
	}
	all, last := list.readable, list.last()
	if last != nil {
		recent := p.expiry()-last.Expires < p.options.Age.Microseconds()/crowded
		if last.ID >= manifest.SnapshotID(t, number) || len(all) >= crowded && recent && last.Schema == t.Schema().Version {
			return all, p.extend(ctx, last)
		}
	}
	s, err := p.publish(ctx, t, last)
	if errors.Is(err, errNoPosition) && last != nil {
		return all, p.extend(ctx, last)
	}
	return append(slices.Clip(all), s), err
}

// expiry returns the time until which to keep a snapshot. The margin saves most loads a write.
func (p *Publisher) expiry() int64 {
	return clock.Micros(p.options.Clock) + (p.options.Age + p.options.Age/4).Microseconds()
}

func (p *Publisher) extend(ctx context.Context, s *manifest.Snapshot) error {
	if s.Expires >= clock.Micros(p.options.Clock)+p.options.Age.Microseconds() {
		return nil
	}
	return p.write(ctx, func(v *materializer.View) (*mutation.Batch, error) { return manifest.Extend(v, s, p.expiry()) })
}

// publish stores a snapshot of the current manifest. previous may be nil.
func (p *Publisher) publish(ctx context.Context, t *catalog.Table, previous *manifest.Snapshot) (*manifest.Snapshot, error) {
	var at log.Position
	m, err := manifest.InView(p.options.State, func(v *materializer.View) (*manifest.Manifest, error) {
		m, err := manifest.Read(v, t)
		if err == nil {
			at, err = p.positionOf(v, t, m.Flushed)
		}
		return m, err
	})
	if err != nil {
		return nil, err
	}
	s := newSnapshot(t, m, at, previous)
	if !isReadable(t, s) {
		return nil, ErrNeedsCompaction
	}
	files, err := p.examine(ctx, t, s, m.Removed)
	if err != nil {
		return nil, err
	}
	for i, f := range files {
		s.Files[i].Deleted = int64(f.deleted.GetCardinality())
		s.Rows += s.Files[i].Rows - s.Files[i].Deleted
	}
	s.Expires = p.expiry()
	return s, p.write(ctx, func(v *materializer.View) (*mutation.Batch, error) {
		if number, err := manifest.Version(v, t.ID); err == nil && number != s.Flush {
			return nil, problem.New(problem.VersionConflict, "%s was flushed meanwhile", t.QualifiedName())
		}
		return manifest.Pin(v, s)
	})
}

// firstSnapshotLead backdates a snapshot without a predecessor. Its flush is often caused by the query
// that reads it, and DuckDB fails unless some snapshot precedes its transaction.
const firstSnapshotLead = time.Minute

// newSnapshot dates a snapshot by its flush, because readers ignore or reject a snapshot that is
// newer than their query.
func newSnapshot(t *catalog.Table, m *manifest.Manifest, at log.Position, previous *manifest.Snapshot) *manifest.Snapshot {
	s := &manifest.Snapshot{
		Table: t.ID, ID: manifest.SnapshotID(t, m.Flush), Position: at.String(), Flush: m.Flush, Schema: t.Schema().Version, Created: t.Created,
		Ends: m.Flushed, Files: make([]manifest.SnapshotFile, len(m.Files)),
	}
	if previous != nil {
		s.Created = previous.Created + time.Millisecond.Microseconds()
	}
	for i, f := range m.Files {
		s.Files[i] = manifest.SnapshotFile{Path: f.Path, Schema: f.Schema, Rows: f.Rows, Bytes: f.Bytes, Checksum: f.Checksum}
		s.Created = max(s.Created, f.Created)
	}
	if previous == nil {
		s.Created -= firstSnapshotLead.Microseconds()
	}
	return s
}

func (p *Publisher) write(ctx context.Context, build func(*materializer.View) (*mutation.Batch, error)) error {
	b, err := manifest.InView(p.options.State, build)
	if err == nil {
		_, err = p.options.Writer.Write(ctx, b)
	}
	return err
}
