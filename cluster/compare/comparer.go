package compare

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Options configures a Comparer. Everything but Net and Disputed is required.
type Options struct {
	Dir      string // the data directory
	Identity log.Identity
	Features *feature.State
	Logger   *slog.Logger
	Log      *log.Log
	State    *materializer.Materializer
	Writer   *materializer.Writer
	Net      *peer.Net // nil: the node is alone

	// Diverged tells a member that its replica has diverged.
	Diverged func(ctx context.Context, m log.Member, reason string) error
	// Disputed is told whether a comparison has found differences that the voters cannot decide.
	Disputed func(bool)
}

// Comparer compares the replicas, and sends this node's digests to another node that does. It is
// safe for concurrent use.
type Comparer struct {
	o      Options
	client *http.Client // nil without Net

	life    context.Context // ends with Close; kept because requests of other nodes depend on it
	stop    context.CancelFunc
	mu      sync.Mutex // orders stop and running.Add
	running sync.WaitGroup
}

// New returns a Comparer that answers the other nodes. If this replica joined under an earlier
// release, the Comparer compares it with the voters in the background, once.
func New(o Options) *Comparer {
	if o.Disputed == nil {
		o.Disputed = func(bool) {}
	}
	c := &Comparer{o: o}
	c.life, c.stop = context.WithCancel(context.Background())
	if o.Net != nil {
		c.client = o.Net.Client()
		o.Net.Route(pathDigests, handlerOf(c.send))
		o.Net.Route(pathSegments, handlerOf(c.sendSpans))
		o.Log.Placement().Handle(callCompare, c.serveCompare)
		if o.Identity.Uncompared() {
			c.running.Go(func() { c.audit(c.life) })
		}
	}
	return c
}

// Close cancels all comparisons and returns when none reads the state any more. It is idempotent.
func (c *Comparer) Close() error {
	c.mu.Lock()
	c.stop()
	c.mu.Unlock()
	c.running.Wait()
	return nil
}

// enter returns a context that also ends with Close, which waits until leave is called.
func (c *Comparer) enter(ctx context.Context) (_ context.Context, leave func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() != nil {
		return nil, nil, problem.New(problem.ShuttingDown, "the server is shutting down")
	}
	c.running.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	unlink := context.AfterFunc(c.life, cancel)
	return ctx, func() { unlink(); cancel(); c.running.Done() }, nil
}

// Compare compares the state and the changes of all members. It needs a majority. Differences and
// members that cannot be compared are part of the result, not errors. While a node runs an earlier
// release, it compares only the state, and finds no member diverged.
func (c *Comparer) Compare(ctx context.Context) (Result, error) {
	ctx, leave, err := c.enter(ctx)
	if err != nil {
		return Result{}, err
	}
	defer leave()
	r, placed, err := c.compareUnplaced(ctx, func(log.Member) bool { return true })
	if err != nil {
		return Result{}, err
	}
	for g := range placed.All() {
		one, err := c.askToCompare(ctx, g)
		r.add(g, one, err)
	}
	c.noteDispute(r)
	return r, context.Cause(ctx)
}

func (c *Comparer) noteDispute(r Result) {
	if r.decided || r.disputed {
		c.o.Disputed(r.disputed)
	}
}

// compareUnplaced compares the chosen members, which include the voters, in the groups that are on all nodes.
// It returns the other groups.
func (c *Comparer) compareUnplaced(ctx context.Context, chosen func(log.Member) bool) (_ Result, placed log.GroupSet, _ error) {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return Result{}, 0, err
	}
	all := log.GroupSet(1)<<c.o.State.Catalog().Groups() - 1
	placed = all & c.o.Log.Placement().Placed()
	r, err := c.compareAmong(ctx, all&^placed, slices.DeleteFunc(members.List, func(m log.Member) bool { return !chosen(m) }))
	return r, placed, err
}

// compareAmong compares groups that this node serves, and that have the same members.
func (c *Comparer) compareAmong(ctx context.Context, groups log.GroupSet, list []log.Member) (Result, error) {
	r := newReport(list, c.o.State.Catalog)
	for _, m := range list {
		if m.Partly {
			r.exclude(m.Replica.Node(), errors.New(`its addition or removal has not finished; see "kalam cluster status"`))
		}
	}
	for group := range groups.All() {
		if err := repeatUnconfirmed(ctx, func() error { return c.compareGroup(ctx, group, r) }); err != nil {
			return Result{}, err
		}
	}
	if c.o.Features.Active() < feature.Conversions {
		return Result{Comparison: r.finish()}, nil
	}
	if err := c.compareSegments(ctx, groups, r); err != nil {
		return Result{}, err
	}
	c.forgetCopies(groups, r)
	diverged, decided := r.decide()
	disputed := !decided && r.result.DifferenceCount > 0
	if disputed {
		r.result.Problems = append(r.result.Problems, `the voters do not agree on which nodes are right: run "kalam verify --data" on each`)
	}
	return Result{Comparison: r.finish(), decided: decided, disputed: disputed, diverged: diverged}, nil
}

// markAttempts is how often the marker of a group is written before the comparison fails.
const markAttempts = 3

// repeatUnconfirmed calls compare again if its marker was not confirmed, as when the leader changes.
func repeatUnconfirmed(ctx context.Context, compare func() error) (err error) {
	for range markAttempts {
		if err = compare(); !problem.Is(err, problem.Timeout) {
			return err
		}
		if ctx.Err() != nil {
			break
		}
	}
	return problem.New(problem.Timeout, "the replicas were not compared, because the cluster did not confirm a position in time").
		WithHint(`check with "kalam cluster status" that a majority is up, and try again`).Because(err)
}

func (c *Comparer) compareGroup(ctx context.Context, group log.GroupID, r *report) error {
	id := uuid.NewString()
	var replicas []*replica
	for _, m := range slices.Clone(r.members) {
		one, err := c.open(ctx, m, group, id)
		if err != nil {
			r.exclude(m.Replica.Node(), err)
			continue
		}
		defer one.close()
		replicas = append(replicas, one)
	}
	marker, err := c.o.State.Catalog().CaptureMarker(group, id)
	if err != nil {
		return err
	}
	receipt, err := c.o.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: []mutation.Mutation{marker}})
	if err != nil {
		return fmt.Errorf("mark the position to compare: %w", err)
	}
	r.position = r.position.Max(receipt.Position)
	for _, one := range replicas {
		if one.head(); one.err == nil && one.chunk.Index != receipt.Position.Part(group).Index {
			one.err = fmt.Errorf("it has captured index %d of group %d; try again", one.chunk.Index, group)
		}
	}
	r.merge(replicas)
	return context.Cause(ctx)
}
