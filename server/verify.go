package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/compare"
	"kalamlog.dev/kalam/flusher/autorepair"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/tier"
	"kalamlog.dev/kalam/materializer/verify"
)

// missingFileHint explains a missing data file, for example on a follower that was killed just
// after a flush.
const missingFileHint = "a member of a cluster fetches missing data files from the other nodes when it starts, and REPAIR TABLE rebuilds them"

// Verified is the result of Verify.
type Verified struct {
	Rows        int64
	Position    log.Position
	Differences []verify.Difference
	Lacking     log.GroupSet // the placed groups that are on other nodes
}

// Verify opens the data directory of a stopped server, recomputes the state from the log, and
// compares it with the stored state. It writes one line per table to progress. It returns an error
// if the comparison is not possible or the stored state is damaged. Differences are not errors.
func Verify(ctx context.Context, c config.Config, logger *slog.Logger, progress io.Writer) (v Verified, err error) {
	if c, err = withAbsoluteData(c); err != nil {
		return v, err
	}
	core, err := openOffline(ctx, c, logger, progress)
	if err != nil {
		return v, err
	}
	defer func() { err = errors.Join(err, core.close()) }()
	if err := core.materializer.CheckStore(ctx); err != nil {
		return v, err
	}
	view, err := core.materializer.View()
	if err != nil {
		return v, fmt.Errorf("open view: %w", err)
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	store, err := openUncached(c, core)
	if err != nil {
		return v, err
	}
	defer func() { err = errors.Join(err, store.Close(), os.RemoveAll(scratchCache(c))) }()
	changes := history.New(view, core.log, store).PreferLog()
	v.Position, v.Lacking = view.Position(), (1<<view.Catalog().Groups()-1)&^view.Served()
	v.Rows, v.Differences, err = verify.Tables(ctx, view, changes, progress)
	if err == nil {
		err = v.addContradictions(ctx, view, core.log, store)
	}
	if err == nil {
		err = tier.Verify(ctx, view, store)
	}
	if missing, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrNotExist) && (strings.HasSuffix(missing.Path, ".parquet") || manifest.IsSegment(missing.Path)) {
		err = fmt.Errorf("%w; %s", err, missingFileHint)
	}
	return v, err
}

func (v *Verified) addContradictions(ctx context.Context, view *materializer.View, l *log.Log, store objstore.Store) error {
	for _, t := range view.Catalog().StoredTables() {
		if slices.ContainsFunc(t.LogPartitions(), func(p log.Partition) bool { return v.Lacking.Has(l.GroupOf(p)) }) {
			continue
		}
		found, err := history.Contradictions(ctx, view, l, store, t)
		if err != nil {
			return err
		}
		for _, c := range found {
			v.Differences = append(v.Differences, verify.Difference{Table: t.QualifiedName(), Partition: c.Partition, Why: c.String()})
		}
	}
	return nil
}

// openOffline opens a node's data directory without connecting to its peers. Raft is started only
// if the node has no peers, and only if that would not prevent an earlier release from opening the
// directory.
func openOffline(ctx context.Context, c config.Config, logger *slog.Logger, progress io.Writer) (*core, error) {
	features, err := openFeatures(c)
	if err != nil {
		return nil, err
	}
	// Without this check, openCore would create the data directory if it does not exist, and Verify
	// would find no differences.
	id, err := datadir.ReadIdentity(vfs.Default, c.Server.Data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is not a data directory of Kalam", c.Server.Data)
	}
	if err != nil {
		return nil, fmt.Errorf("read whose data these are: %w", err)
	}
	unversioned, err := datadir.IsUnversioned(vfs.Default, c.Server.Data)
	if err != nil {
		return nil, err
	}
	p := &peers{identity: id, features: features, absent: true}
	if unversioned {
		fmt.Fprintln(progress, "the data directory is of an earlier release: it is verified as of its last checkpoint, and not upgraded")
	} else if len(id.Placed) == 0 { // Raft runs a placed group only with a network
		if p.absent, err = hasOthers(ctx, c, id, logger); err != nil {
			return nil, err
		}
	}
	return openCore(ctx, c, p, clock.System{}, logger, nil)
}

// hasOthers reports whether the node has peers. It reads the node list from the state as of the
// last checkpoint, because peers may have joined after the identity was written.
func hasOthers(ctx context.Context, c config.Config, id log.Identity, logger *slog.Logger) (others bool, err error) {
	core, err := openCore(ctx, c, &peers{identity: id, absent: true}, clock.System{}, logger, nil)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, core.close()) }()
	nodes, err := cluster.Nodes(core.materializer)
	for _, n := range nodes {
		others = others || n.ID != id.Node
	}
	return others, err
}

// clusterVerifier verifies a running cluster.
type clusterVerifier struct {
	core     *core
	replicas *compare.Comparer
	cluster  *cluster.Cluster
	store    *filestore.Store
	repairs  *autorepair.Trigger
}

func (s *Server) openVerifier() clusterVerifier {
	comparer := compare.New(compare.Options{
		Dir: s.config.Server.Data, Identity: s.peers.identity, Features: s.peers.features,
		Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Net: s.peers.net,
		Logger: s.logger.With("part", "cluster"), Diverged: s.cluster.ReportDiverged, Disputed: s.disputed.Store,
	})
	s.stores.add(comparer.Close)
	v := clusterVerifier{s.core, comparer, s.cluster, s.store, &s.repairs}
	s.core.log.Placement().Handle(callVerifyFiles, v.serveFiles)
	return v
}

// callVerifyFiles checks the storages and the data files of a placed group on a node that serves it. Its
// request is "1" if the replicas agree, and its reply has a line for each fault.
const callVerifyFiles = "verify files"

func (v clusterVerifier) serveFiles(ctx context.Context, g log.GroupID, request []byte) ([]byte, error) {
	var faults []string
	outcomes := v.repairs.During(ctx, func() { faults = v.checkFiles(ctx, log.GroupSet(0).With(g), len(request) > 0) })
	if len(faults) == 0 {
		return nil, v.core.log.Placement().Require(log.GroupSet(0).With(g)) // otherwise it may have seen no files
	}
	return []byte(strings.Join(append(faults, outcomes...), "\n")), nil
}

// checkFiles checks the storages, and compares the data files of some groups with the log. If the replicas
// do not agree, this node's log may be the wrong one.
func (v clusterVerifier) checkFiles(ctx context.Context, groups log.GroupSet, agreed bool) []string {
	faults := v.store.Verify(ctx)
	if agreed {
		faults = append(faults, v.reportContradictions(ctx, groups)...)
	}
	return faults
}

// checkFilesElsewhere adds the faults that checkFiles finds on the nodes of some groups.
func (v clusterVerifier) checkFilesElsewhere(ctx context.Context, groups log.GroupSet, agreed bool, faults []string) []string {
	var request []byte
	if agreed {
		request = []byte("1")
	}
	for g := range groups.All() {
		reply, err := v.core.log.Placement().Call(ctx, g, callVerifyFiles, request)
		if err != nil {
			reply = fmt.Appendf(nil, "the data files of Raft group %d were not checked: %v", g, err)
		}
		for line := range strings.Lines(string(reply)) {
			if line = strings.TrimSpace(line); !slices.Contains(faults, line) {
				faults = append(faults, line)
			}
		}
	}
	return faults
}

// Compare compares the replicas, and then checks the files on the nodes and in storages. It waits
// for the repairs of data files that this starts, but not for replicas to be rebuilt.
func (v clusterVerifier) Compare(ctx context.Context) (wire.Comparison, error) {
	result, err := v.replicas.Compare(ctx)
	if err != nil {
		return wire.Comparison{}, err
	}
	var faults []string
	served, agreed := v.core.log.Placement().Served(), result.DifferenceCount == 0
	outcomes := v.repairs.During(ctx, func() {
		faults, err = v.cluster.CheckData(ctx, result.Nodes)
		faults = append(faults, v.checkFiles(ctx, served, agreed)...)
	})
	faults = v.checkFilesElsewhere(ctx, v.core.log.Placement().Placed()&^served, agreed, faults)
	if len(faults) > 0 {
		result.Problems = slices.Concat(result.Problems, faults, outcomes)
	}
	result.Problems = append(result.Problems, v.replicas.Rebuild(ctx, result)...)
	return result.Comparison, err
}

// reportContradictions starts the repair of the data files that differ from the log, and describes
// them. It skips what it cannot read: the other checks report damage, and files may be replaced
// meanwhile.
func (v clusterVerifier) reportContradictions(ctx context.Context, groups log.GroupSet) (faults []string) {
	for _, t := range v.core.materializer.Catalog().StoredTables() {
		if !groups.Has(v.core.log.GroupOf(log.Partition{Table: t.ID})) {
			continue
		}
		for _, c := range v.contradictions(ctx, t.ID) {
			faults = append(faults, c.String())
			v.repairs.Report(c.Path)
		}
	}
	return faults
}

func (v clusterVerifier) contradictions(ctx context.Context, id log.TableID) (found []history.Contradiction) {
	view, err := v.core.materializer.View()
	if err != nil {
		return nil
	}
	defer view.Close()
	if t := view.Catalog().TableByID(id); t != nil {
		found, _ = history.Contradictions(ctx, view, v.core.log, objstore.WithContext(ctx, v.store), t)
	}
	return found
}
