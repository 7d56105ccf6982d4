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

// startRaising raises the cluster's version as far as this node supports it. A node without peers
// does so before it returns, others as soon as all members allow it or until life ends.
func (c *Cluster) startRaising(ctx, life context.Context) {
	c.o.Features.SetRaiser(c.raise)
	attempt := func(ctx context.Context) (done bool) {
		if r := c.o.Features.Range(); r.Min < r.Max {
			if _, err := c.raise(ctx, r.Max); err != nil {
				c.o.Logger.Debug("the feature version was not raised", "error", err)
			}
		}
		r := c.o.Features.Range()
		return r.Min == r.Max
	}
	if c.o.Net == nil && c.o.Log.Leads() && attempt(ctx) {
		return
	}
	loop := leader.Loop{Leads: c.o.Log.Leads, Step: attempt, Interval: -1, RetryInterval: raiseEvery}
	c.owned.Go(func() { loop.Run(life) })
}

// raise implements feature.Raiser. It raises the version to the highest one that all members
// support. Each member stores that version first: otherwise one could be restarted with an older
// release on a Raft log that already has entries of the new version.
func (c *Cluster) raise(ctx context.Context, want feature.Version) (obstacles string, err error) {
	members, err := c.o.Log.Members(ctx)
	if err != nil || c.o.Features.Active() >= want {
		return "", err
	}
	common, obstacles := c.askFeatures(ctx, members, feature.None, want)
	if common <= c.o.Features.Active() {
		return obstacles, nil
	}
	if stored, failed := c.askFeatures(ctx, members, common, common); stored < common {
		return failed, nil
	}
	err = c.writeVersion(ctx, common)
	if err != nil && !problem.Is(err, problem.VersionConflict) { // another node has raised it further
		return "", fmt.Errorf("raise the feature version: %w", err)
	}
	c.o.Logger.Info("the cluster's feature version has risen", "feature_version", uint32(c.o.Features.Active()))
	return obstacles, nil
}

// writeVersion sets the cluster's version, in one batch with others.
func (c *Cluster) writeVersion(ctx context.Context, v feature.Version, others ...mutation.Mutation) error {
	m, err := c.table(catalog.SystemCluster).RowMutation(mutation.Upsert,
		[]datum.Value{datum.TextOf(materializer.FeatureProperty), datum.TextOf(v.String())})
	if err != nil {
		return err
	}
	return c.write(ctx, append(others, m)...)
}

// writeWithFirstVersion writes the first row of a new cluster. A node that founds a cluster alone
// has nobody to ask, and sets the version in the same batch.
func (c *Cluster) writeWithFirstVersion(ctx context.Context, m mutation.Mutation) error {
	if len(c.o.Identity.Members) != 1 {
		return c.write(ctx, m)
	}
	return c.writeVersion(ctx, c.o.Features.Range().Max, m)
}

// askFeatures has every member store a version, which may be feature.None. It returns the highest
// version that all of them support, and describes those that do not support want.
func (c *Cluster) askFeatures(ctx context.Context, members log.Members, store, want feature.Version) (common feature.Version, obstacles string) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	supported := make([]feature.Version, len(members.List))
	reasons := make([]string, len(members.List))
	var wg sync.WaitGroup
	for i, m := range members.List {
		wg.Go(func() {
			r, err := c.featuresOf(ctx, m, store)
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

func (c *Cluster) featuresOf(ctx context.Context, m log.Member, store feature.Version) (r feature.Range, err error) {
	switch {
	case m.Replica.Node() == c.o.Identity.Node:
		return c.serveFeatures(ctx, store)
	case c.o.Net == nil:
		return r, errors.New("this node has no listener for peers")
	}
	err = c.caller.call(ctx, m.Target, pathFeatures, store, &r)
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
func (c *Cluster) serveFeatures(_ context.Context, store feature.Version) (feature.Range, error) {
	return c.o.Features.Range(), c.o.Features.Prepare(store)
}
