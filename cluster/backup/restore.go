package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/expiry"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
)

// Target describes the node that Restore makes.
type Target struct {
	Dir string // required: data directory, empty
	// required: the number of the node, which is alone in a new cluster
	Node log.NodeID
	// required: the options with which the node will open its state, by the initial and the current number of Raft groups
	State        func(initial, groups int) materializer.Options
	SegmentBytes int64        // likewise
	Logger       *slog.Logger // default discards
	Progress     *Progress    // nil: none

	MaxFeature feature.Version // the newest feature version that the node accepts
	Copy       bool            // the node gets neither the tokens nor the storages of the original
}

// Restored describes what Restore has made.
type Restored struct {
	Backup  wire.Backup
	Cluster string       // id of the new cluster
	At      log.Position // what the new node starts at

	Warnings []string // see Warnings
}

// Restore makes t.Dir the data directory of a node that has what the backup in dir has, and is the
// only one of a new cluster. A restore that was cut off is started again by the same call; until it
// is done nothing else opens the directory.
func Restore(ctx context.Context, dir string, t Target) (Restored, error) {
	s, err := openSource(ctx, dir, t.Progress)
	if err != nil {
		return Restored{}, err
	}
	defer s.close()
	return restoreFrom(ctx, s, t)
}

func restoreFrom(ctx context.Context, s *source, t Target) (Restored, error) {
	t.Logger = cmp.Or(t.Logger, slog.New(slog.DiscardHandler))
	b, dir := s.about, s.dir
	if has := feature.Version(b.FeatureVersion); has > t.MaxFeature {
		return Restored{}, &feature.TooNewError{What: "the backup in " + dir, Has: has, Supported: t.MaxFeature}
	}
	if s.inDirectory() { // other parts are downloaded only once
		if err := s.verify(ctx); err != nil {
			return Restored{}, err
		}
	}
	if err := checkNotInNode(t.Dir); err != nil {
		return Restored{}, err
	}
	if err := datadir.Make(t.Dir); err != nil {
		return Restored{}, err
	}
	lock, err := lockTarget(t.Dir)
	if err != nil {
		return Restored{}, err
	}
	defer lock.Close()
	replaceable, err := s.replaceable(ctx, t.Dir)
	if err != nil {
		return Restored{}, err
	}
	if err := checkRestoreTarget(t.Dir, replaceable); err != nil {
		return Restored{}, err
	}
	if err := emptyTarget(t.Dir); err != nil {
		return Restored{}, err
	}
	r := &restore{from: dir, source: s, target: t, backup: b, identity: datadir.FirstIdentity(t.Node, t.Node)}
	r.identity.Cluster, r.identity.Groups = uuid.NewString(), b.Groups-b.AddedGroups
	r.identity = r.identity.AloneIn(max(b.Groups, 1))
	done, err := r.run(ctx)
	if errors.As(err, new(*DamagedError)) { // empties the directory for another backup
		err = errors.Join(err, emptyTarget(t.Dir))
	}
	return done, err
}

// run fills the prepared directory.
func (r *restore) run(ctx context.Context) (Restored, error) {
	t, b := r.target, &r.backup
	t.Progress.begin("restoring", b.Parts)
	if err := r.copyFiles(ctx); err != nil {
		return Restored{}, err
	}
	at, err := r.makeLog(ctx)
	if err != nil {
		return Restored{}, err
	}
	if err := datadir.FinishRestore(t.Dir, r.identity); err != nil {
		return Restored{}, err
	}
	t.Progress.end()
	return Restored{Backup: *b, Cluster: r.identity.Cluster, At: at, Warnings: r.warnings}, nil
}

// restore is one under way.
type restore struct {
	from     string
	source   *source // nil in a recovery
	target   Target
	backup   wire.Backup
	identity log.Identity
	state    *materializer.Materializer
	warnings []string
	inPlace  bool // a recovery, which leaves remote files in their storages
}

// copyFiles copies and verifies the data files.
func (r *restore) copyFiles(ctx context.Context) error {
	store := objstore.NewDir(vfs.Default, r.target.Dir)
	for _, p := range r.backup.Parts {
		if !strings.HasPrefix(p.Name, manifest.DataFolder+"/") {
			continue
		}
		if err := r.copyFile(ctx, store, p); err != nil {
			return fmt.Errorf("restore %s: %w", p.Name, err)
		}
	}
	return nil
}

func (r *restore) copyFile(ctx context.Context, store *objstore.Dir, p wire.BackupPart) error {
	o, err := store.Create(p.Name)
	if err != nil {
		return err
	}
	if err := r.source.copy(ctx, o, p); err != nil {
		return errors.Join(err, o.Abort())
	}
	return o.Commit()
}

// makeLog makes the log and the state, and the entries with which the new cluster begins.
func (r *restore) makeLog(ctx context.Context) (at log.Position, err error) {
	if r.state, err = materializer.New(r.target.State(r.identity.InitialGroups(), r.identity.GroupCount())); err != nil {
		return at, err
	}
	l, err := log.BeginRestore(log.Options{
		Dir: r.target.Dir, Fold: r.state, Others: r.state.Others(), Identity: r.identity, SegmentBytes: r.target.SegmentBytes, Logger: r.target.Logger,
	})
	if err != nil {
		return at, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	for i := range r.identity.GroupCount() {
		if err := r.load(ctx, l, log.GroupID(i+1)); err != nil {
			return at, fmt.Errorf("restore the log and the state: %w", err)
		}
	}
	if r.source.archived != nil {
		if err := r.replay(ctx, l); err != nil {
			return at, err
		}
		r.identity = r.identity.AloneIn(l.Groups())
	}
	if at, err = r.beginCluster(ctx, l); err != nil {
		return at, err
	}
	return at, l.Finish(node.TermAfterRestore(r.backup.Term))
}

// beginCluster writes the first entries of the new cluster, and returns their position.
func (r *restore) beginCluster(ctx context.Context, l *log.Restoring) (at log.Position, err error) {
	gaps, err := l.Gaps()
	if err != nil {
		return at, err
	}
	if err := r.checkState(l); err != nil {
		return at, err
	}
	w := r.state.Writer(l)
	if pending, _ := r.state.Migrations().Pending(); pending != nil { // it has frozen the catalog
		if _, err := w.SettleLarge(ctx); err != nil {
			return at, err
		}
	}
	batches, err := r.newCluster(gaps)
	if err != nil {
		return at, err
	}
	for _, b := range batches {
		receipt, err := w.Write(ctx, b)
		if err != nil {
			return at, fmt.Errorf("begin a new cluster: %w", err)
		}
		at = at.Max(receipt.Position)
	}
	settled, err := w.SettleLarge(ctx)
	if err != nil {
		return at, err
	}
	reconciled, err := r.reconcile(ctx, l)
	if err != nil {
		return at, err
	}
	separated, err := r.separate(ctx, l)
	return at.Max(settled).Max(reconciled).Max(separated), err
}

// load takes up the log and the state of one group.
func (r *restore) load(ctx context.Context, l *log.Restoring, group log.GroupID) error {
	runs, fold := &partReader{source: r.source, ctx: ctx}, &partReader{source: r.source, ctx: ctx}
	for _, p := range r.backup.Parts {
		if p.Name == statePartOf(group) {
			fold.parts = append(fold.parts, p)
		}
		if !strings.HasPrefix(p.Name, logFolder+"/") {
			continue
		}
		of, err := partitionOfRun(p.Name)
		if err != nil {
			return err
		}
		if log.GroupOf(of, r.identity.InitialGroups()) == group {
			runs.parts = append(runs.parts, p)
		}
	}
	err := l.Load(group, log.SnapshotStream(runs, fold))
	return cmp.Or(runs.finishPart(), fold.finishPart(), err)
}

// partitionOfRun reads the name that runName gave.
func partitionOfRun(name string) (p log.Partition, err error) {
	if _, err := fmt.Sscanf(name, logFolder+"/%d/%d/", &p.Table, &p.ID); err != nil {
		return p, fmt.Errorf("%q names no part of the log: %w", name, err)
	}
	return p, nil
}

// checkState checks that the log has all that the state speaks of, and collects the warnings. It must precede
// the gaps, which satisfy all fences.
func (r *restore) checkState(l *log.Restoring) (err error) {
	v, err := r.state.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	if got := v.Position().String(); got != r.backup.Position {
		return &DamagedError{Path: r.from, Err: fmt.Errorf("its state is at position %s instead of %s", got, r.backup.Position)}
	}
	for _, t := range v.Catalog().StoredTables() {
		for _, p := range t.LogPartitions() {
			if err := l.Check(p); err != nil {
				return fmt.Errorf("check %s: %w", t.QualifiedName(), err)
			}
		}
	}
	r.warnings, err = Warnings(v)
	return err
}

// newCluster returns the batches that make a new cluster of the state, one for each group: it has another
// id and none of the nodes, and knows where the backup ended.
func (r *restore) newCluster(gaps []log.Gap) (batches []*mutation.Batch, err error) {
	v, err := r.state.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	settings := v.Catalog().TableByID(catalog.SystemCluster)
	for i, gap := range gaps {
		m, err := settings.RowMutation(mutation.Upsert, materializer.GapRow(log.GroupID(i+1), gap))
		if err != nil {
			return nil, err
		}
		batches = append(batches, &mutation.Batch{Caller: identity.Root.Name, Mutations: []mutation.Mutation{m}})
	}
	if err := dropSnapshots(v, batches); err != nil {
		return nil, err
	}
	others, err := r.rename(v)
	if err != nil {
		return nil, err
	}
	storages, err := ddl.Edit(v.Catalog()).RenewStorages().Result()
	if err != nil {
		return nil, err
	}
	if !r.inPlace {
		pause, err := expiry.AfterRestore(r.state, time.UnixMicro(r.backup.Created))
		if err != nil {
			return nil, err
		}
		others = append(append(others, storages...), pause)
	}
	e := audit.Entry{At: clock.Micros(clock.System{}), Action: audit.Restore, Object: r.backup.ID, Detail: "of cluster " + r.backup.Cluster, Node: uint64(r.identity.Node)}
	entry, err := e.Mutation(v.Catalog())
	batches[0].Mutations = append(append(batches[0].Mutations, others...), entry)
	return batches, err
}

// dropSnapshots adds the removal of all Iceberg snapshots to the batches of their groups, because a
// backup has only the current files.
func dropSnapshots(v *materializer.View, batches []*mutation.Batch) error {
	tables, err := manifest.Tables(v)
	for _, t := range tables {
		unpin, err := manifest.Unpin(v, t)
		if err != nil {
			return err
		}
		if b := batches[v.Catalog().GroupOf(log.Partition{Table: t})-1]; unpin != nil {
			b.Mutations = append(b.Mutations, unpin.Mutations...)
		}
	}
	return err
}

// rename gives the cluster its new id, notes the first one that it had, and forgets its nodes and
// the placement of its groups.
func (r *restore) rename(v *materializer.View) ([]mutation.Mutation, error) {
	settings := v.Catalog().TableByID(catalog.SystemCluster)
	m, err := settings.RowMutation(mutation.Upsert, []datum.Value{datum.TextOf(catalog.ClusterProperty), datum.TextOf(r.identity.Cluster)})
	if err != nil {
		return nil, err
	}
	origin, err := settings.RowMutation(mutation.Insert, []datum.Value{datum.TextOf(catalog.OriginProperty), datum.TextOf(r.backup.Cluster)})
	if err != nil {
		return nil, err
	}
	origin.Miss = mutation.Skip // an earlier restore has noted it
	all := []mutation.Mutation{m, origin}
	if r.target.Copy {
		copied, err := settings.RowMutation(mutation.Upsert, []datum.Value{datum.TextOf(catalog.CopyProperty), datum.TextOf(r.identity.Cluster)})
		if err != nil {
			return nil, err
		}
		all = append(all, copied)
	}
	for g := 2; g <= v.Catalog().Groups(); g++ {
		m, err := settings.KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(catalog.AssignmentProperty(log.GroupID(g)))})
		if err != nil {
			return nil, err
		}
		m.Miss = mutation.Skip // it was not placed
		all = append(all, m)
	}
	nodes := v.Catalog().TableByID(catalog.SystemNodes)
	for row, err := range v.Scan(nodes, 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		m, err := nodes.KeyMutation(mutation.Remove, []datum.Value{row.Row.Column(0)})
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// Recover makes the node with the identity id and the data directory dir the only member of a new
// cluster. It is a restore of the node's own data in place: the cluster gets another id, which
// shuts out the former members, and positions that only they had are refused. state is the Fold of
// l. Restored.Backup has the last position and the id of the former cluster.
func Recover(ctx context.Context, dir string, id log.Identity, l log.Replayed, state *materializer.Materializer) (done Restored, err error) {
	gaps, err := l.Gaps()
	if err != nil {
		return done, err
	}
	ends := make([]log.Part, len(gaps))
	for i, gap := range gaps {
		ends[i] = log.Part{Group: log.GroupID(i + 1), Index: gap.After}
	}
	r := &restore{from: dir, inPlace: true, state: state, identity: id.Recovered(uuid.NewString(), l.Groups())}
	r.backup = wire.Backup{ID: fmt.Sprintf("the data of node %d", id.Node), Cluster: id.Cluster, Position: log.PositionOf(ends...).String()}
	at, err := r.beginCluster(ctx, l.Restoring)
	if err != nil {
		return done, err
	}
	done = Restored{Backup: r.backup, Cluster: r.identity.Cluster, At: at}
	if err := l.Finish(node.TermAfterRestore(l.Term)); err != nil {
		return done, err
	}
	return done, datadir.WriteIdentity(vfs.Default, dir, r.identity)
}
