package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

const pathErase = "/peer/v1/erase"

// Purge starts a purge. This node selects the rows, so the condition never leaves it.
func (j *Jobs) Purge(ctx context.Context, q manifest.PurgeRequest) (manifest.PurgeReport, error) {
	version, what := feature.Lake, "PURGE"
	if q.PastOnly {
		version, what = feature.Safeguards, "PURGE HISTORY"
	}
	if q.Commit != nil {
		if err := j.cluster.Require(ctx, version, what); err != nil {
			return manifest.PurgeReport{}, err
		}
	}
	return j.local.Purge(ctx, q)
}

// EraseEverywhere implements flusher.PurgeHost. It includes the members that do not vote.
func (c *Cluster) EraseEverywhere(ctx context.Context, e flusher.Erasure) error {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return err
	}
	answers := make([]error, len(members.List))
	var calls sync.WaitGroup
	for i, m := range members.List {
		calls.Go(func() { answers[i] = c.eraseOn(ctx, m, e) })
	}
	calls.Wait()
	code, reasons := problem.Overloaded, []string(nil)
	for i, err := range answers {
		if p := problem.As(err); p != nil {
			reasons = append(reasons, fmt.Sprintf("waiting for node %d: %s", members.List[i].Replica.Node(), p.Message))
		}
		if problem.Is(err, problem.VersionConflict) {
			code = problem.VersionConflict
		}
	}
	if reasons != nil {
		return problem.New(code, "%s", strings.Join(reasons, "; "))
	}
	now, err := c.o.Log.Members(ctx)
	if err == nil && !slices.Equal(now.List, members.List) {
		err = errors.New("the members of the cluster have changed")
	}
	return err
}

// eraseOn returns nil or a *problem.Error.
func (c *Cluster) eraseOn(ctx context.Context, m log.Member, e flusher.Erasure) error {
	if c.o.Net == nil || m.Replica == c.o.Identity.Replica {
		_, err := c.serveErase(ctx, e)
		return err
	}
	var by log.ReplicaID
	err := c.caller.call(ctx, m.Target, pathErase, e, &by)
	if problem.As(err) == nil && (err != nil || by != m.Replica) { // users read this text, so it has no addresses
		return problem.New(problem.Overloaded, "it does not answer")
	}
	return err
}

// serveErase returns the replica that has completed the erasure.
func (c *Cluster) serveErase(ctx context.Context, e flusher.Erasure) (log.ReplicaID, error) {
	err := errors.New("it is starting")
	if j := c.jobs.Load(); j != nil {
		err = j.local.Erase(ctx, e)
	}
	if err != nil && problem.As(err) == nil {
		err = problem.New(problem.Overloaded, "%v", err)
	}
	return c.o.Identity.Replica, err
}
