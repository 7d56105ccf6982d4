package server

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log/datadir"
)

// openFeatures rejects a data directory whose feature version this node does not support. It must
// be called before anything in the directory is modified.
func openFeatures(c config.Config) (*feature.State, error) {
	return datadir.OpenFeatures(vfs.Default, c.Server.Data, feature.Version(c.Cluster.MaxFeatureVersion))
}

// registerFeatureMetrics registers the metrics that reveal an incomplete upgrade.
func registerFeatureMetrics(r prometheus.Registerer, features *feature.State) {
	f := metric.New(r, "kalam_")
	f.GaugeFunc("cluster_feature_version", "The feature version of the cluster, as far as this node has applied it.",
		func() float64 { return float64(features.Active()) })
	f.GaugeFunc("node_max_feature_version", "The highest feature version that this node supports.",
		func() float64 { return float64(features.Range().Max) })
}

const (
	probeEvery   = 250 * time.Millisecond
	probeTimeout = 2 * time.Second
)

// probed summarizes the responses of the other nodes to one round of probes.
type probed struct {
	compatible bool               // at least one node shares a version with this node
	refused    bool               // at least one node shares no version
	behind     *peer.VersionError // set if the cluster's version is too new for this node
}

// versionsReason is the key of the /ready reason that lists the incompatible nodes.
const versionsReason = "versions"

// probe requests the supported versions of all nodes and reports incompatible nodes in /ready.
func (p *peers) probe(ctx context.Context) (found probed) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	targets := slices.Sorted(maps.Keys(p.book.All()))
	errs := make([]error, len(targets))
	var wg sync.WaitGroup
	for i, target := range targets {
		wg.Go(func() { errs[i] = p.net.Probe(ctx, target) })
	}
	wg.Wait()
	var refusals []string
	for _, err := range errs {
		found.compatible = found.compatible || err == nil
		if refusal, ok := errors.AsType[*peer.VersionError](err); ok {
			refusals = append(refusals, refusal.Error())
			if refusal.Behind() {
				found.behind = refusal
			}
		}
	}
	if found.refused = len(refusals) > 0; found.refused {
		p.notReady.Set(versionsReason, "%s", strings.Join(refusals, "; "))
	} else {
		p.notReady.Clear(versionsReason)
	}
	return found
}

// whileProbing runs a startup step that waits for other nodes. While it runs, /ready lists the
// incompatible nodes. The step is cancelled if the cluster is too new for this node.
func (p *peers) whileProbing(ctx context.Context, step func(context.Context) error) error {
	if p.net == nil {
		return step(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	var behind *peer.VersionError
	var probing sync.WaitGroup
	probing.Go(func() {
		defer cancel()
		for behind == nil && clock.Sleep(ctx, probeEvery) {
			behind = p.probe(ctx).behind
		}
	})
	err := step(ctx)
	cancel()
	probing.Wait()
	p.notReady.Clear(versionsReason)
	if err != nil && behind != nil {
		return behind
	}
	return err
}

// awaitUpgradedPeer delays startup until another node has also been upgraded, if the data directory
// is from a release without feature versions and this node is not the only voter. The node could do
// nothing without a majority, and starting Raft would permanently prevent the older release from
// opening the directory.
func (p *peers) awaitUpgradedPeer(ctx context.Context, c config.Config, logger *slog.Logger) error {
	unversioned, err := datadir.IsUnversioned(vfs.Default, c.Server.Data)
	if err != nil || !unversioned || p.net == nil {
		return err
	}
	defer p.notReady.Clear(versionsReason)
	if err := p.loadAddresses(ctx, c, logger); err != nil { // e.g. after an interrupted installation
		logger.Warn("the list of nodes cannot be read, so only cluster.peers are asked for their release", "error", err)
	}
	found := p.probe(ctx)
	if !found.compatible && !found.refused {
		if alone, err := datadir.IsSoleVoter(c.Server.Data, p.identity, logger); err != nil || alone {
			return err
		}
	}
	const reason = "waiting for a second node with this release; until then the previous release can still use the data directory"
	if !found.compatible {
		logger.Warn(reason, "addresses", p.book.All())
		p.notReady.Set("upgrade", reason)
		defer p.notReady.Clear("upgrade")
	}
	for !found.compatible {
		if !clock.Sleep(ctx, probeEvery) {
			return context.Cause(ctx)
		}
		found = p.probe(ctx)
	}
	return nil
}

// loadAddresses adds the members' addresses as of the last checkpoint to the address book, because
// the configuration need not list them.
func (p *peers) loadAddresses(ctx context.Context, c config.Config, logger *slog.Logger) error {
	core, err := openCore(ctx, c, &peers{identity: p.identity, absent: true}, clock.System{}, logger, nil)
	if err != nil {
		return err
	}
	return errors.Join(cluster.LoadAddresses(core.materializer, p.book), core.close())
}
