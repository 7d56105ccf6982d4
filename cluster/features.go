package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// pathFeatures takes the version that the node is to store in its data directory, or feature.None,
// and answers with the node's feature.Range.
const pathFeatures = "/peer/v1/features"

// raiseEvery is how often the leader checks whether the cluster's feature version can rise.
const raiseEvery = time.Second

// Require returns nil if the cluster has feature version v, and otherwise a refusal that names the
// nodes that lack it. what is the subject of the message, such as "a read replica".
func (c *Cluster) Require(ctx context.Context, v feature.Version, what string) error {
	return c.o.Features.Require(ctx, v, what)
}

// raiser agrees on the feature version with the other nodes.
type raiser struct{ cluster *Cluster }

func (c *Cluster) raiser() raiser { return raiser{c} }

// startRaising raises the cluster's version as far as this node supports it. A node without peers
// does so before it returns, others as soon as all members allow it or until life ends.
func (u raiser) startRaising(ctx, life context.Context) {
	u.cluster.o.Features.SetRaiser(u.raise)
	attempt := func(ctx context.Context) (done bool) {
		if r := u.cluster.o.Features.Range(); r.Min < r.Max {
			if _, err := u.raise(ctx, r.Max); err != nil {
				u.cluster.o.Logger.Debug("the feature version was not raised", "error", err)
			}
		}
		r := u.cluster.o.Features.Range()
		return r.Min == r.Max
	}
	if u.cluster.o.Net == nil && u.cluster.o.Log.Leads() && attempt(ctx) {
		return
	}
	loop := leader.Loop{Leads: u.cluster.o.Log.Leads, Step: attempt, Interval: -1, RetryInterval: raiseEvery}
	u.cluster.owned.Go(func() { loop.Run(life) })
}

// raise implements feature.Raiser. It raises the version to the highest one that all members
// support. Each member stores that version first: otherwise one could be restarted with an older
// release on a Raft log that already has entries of the new version.
func (u raiser) raise(ctx context.Context, want feature.Version) (obstacles string, err error) {
	members, err := u.cluster.o.Log.Members(ctx)
	if err != nil || u.cluster.o.Features.Active() >= want {
		return "", err
	}
	common, obstacles := u.askFeatures(ctx, members, feature.None, want)
	if common <= u.cluster.o.Features.Active() {
		return obstacles, nil
	}
	if stored, failed := u.askFeatures(ctx, members, common, common); stored < common {
		return failed, nil
	}
	err = u.writeVersion(ctx, common)
	if err != nil && !problem.Is(err, problem.VersionConflict) { // another node has raised it further
		return "", fmt.Errorf("raise the feature version: %w", err)
	}
	u.cluster.o.Logger.Info("the cluster's feature version has risen", "feature_version", uint32(u.cluster.o.Features.Active()))
	return obstacles, nil
}

// writeVersion sets the cluster's version, in one batch with others.
func (u raiser) writeVersion(ctx context.Context, v feature.Version, others ...mutation.Mutation) error {
	m, err := u.cluster.table(catalog.SystemCluster).RowMutation(mutation.Upsert,
		[]datum.Value{datum.TextOf(materializer.FeatureProperty), datum.TextOf(v.String())})
	if err != nil {
		return err
	}
	return u.cluster.write(ctx, append(others, m)...)
}

// writeWithFirstVersion writes the first row of a new cluster. A node that founds a cluster alone
// has nobody to ask, and sets the version in the same batch.
func (u raiser) writeWithFirstVersion(ctx context.Context, m mutation.Mutation) error {
	if len(u.cluster.o.Identity.Members) != 1 {
		return u.cluster.write(ctx, m)
	}
	return u.writeVersion(ctx, u.cluster.o.Features.Range().Max, m)
}

// askFeatures has every member store a version, which may be feature.None. It returns the highest
// version that all of them support, and describes those that do not support want.
func (u raiser) askFeatures(ctx context.Context, members log.Members, store, want feature.Version) (common feature.Version, obstacles string) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	supported := make([]feature.Version, len(members.List))
	reasons := make([]string, len(members.List))
	var wg sync.WaitGroup
	for i, m := range members.List {
		wg.Go(func() {
			r, err := u.featuresOf(ctx, m, store)
			if err != nil {
				reasons[i] = fmt.Sprintf("node %d has not confirmed that it supports version %d (%v)", m.Replica.Node(), want, withoutCall(err))
			} else if supported[i] = r.Max; r.Max < want {
				reasons[i] = fmt.Sprintf("node %d supports only version %d", m.Replica.Node(), r.Max)
			}
		})
	}
	wg.Wait()
	return slices.Min(supported), strings.Join(slices.DeleteFunc(reasons, func(s string) bool { return s == "" }), "; ")
}

func (u raiser) featuresOf(ctx context.Context, m log.Member, store feature.Version) (r feature.Range, err error) {
	switch {
	case m.Replica.Node() == u.cluster.o.Identity.Node:
		return u.serveFeatures(ctx, store)
	case u.cluster.o.Net == nil:
		return r, errors.New("this node has no listener for peers")
	}
	err = u.cluster.caller.call(ctx, m.Target, pathFeatures, store, &r)
	return r, err
}

// withoutCall returns the refusal because of versions that err wraps, or else err.
func withoutCall(err error) error {
	if refusal, ok := errors.AsType[*peer.VersionError](err); ok {
		return refusal
	}
	return err
}

// serveFeatures answers pathFeatures.
func (u raiser) serveFeatures(_ context.Context, store feature.Version) (feature.Range, error) {
	return u.cluster.o.Features.Range(), u.cluster.o.Features.Prepare(store)
}
