package feature

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
)

// Options configures a State. The zero value describes a node without a data directory.
type Options struct {
	Max    Version             // the highest version that the node announces; default Latest
	Stored Version             // the version that its data directory has
	Store  func(Version) error // durably raises the version of the data directory
}

// Raiser tries to raise the cluster's version to at least want. If members prevent that, it returns
// a phrase for each, such as "node 3 does not answer".
type Raiser func(ctx context.Context, want Version) (obstacles string, err error)

// State is what one node knows of feature versions. It is safe for concurrent use.
type State struct {
	max    Version
	store  func(Version) error
	active atomic.Uint32
	raiser atomic.Pointer[Raiser]

	mu     sync.Mutex // guards stored and changes of active; held while store runs
	stored Version
}

// NewState returns the State of a node that has not read its cluster's version yet.
func NewState(o Options) *State {
	s := &State{max: o.Max, store: o.Store, stored: max(o.Stored, Base)}
	if s.max == None {
		s.max = Latest
	}
	s.active.Store(uint32(Base))
	return s
}

// Active returns the cluster's version, as far as this node has applied it.
func (s *State) Active() Version { return Version(s.active.Load()) }

// Range returns what the node announces to its peers.
func (s *State) Range() Range { return Range{Min: s.Active(), Max: s.max} }

// Prepare makes the data directory one of version v at least, so that releases that support less
// refuse it. The error is a *TooNewError if the node does not support v.
func (s *State) Prepare(v Version) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.prepareLocked(v)
}

func (s *State) prepareLocked(v Version) error {
	if v > s.max {
		return &TooNewError{What: "the cluster", Has: v, Supported: s.max}
	}
	if v <= s.stored || s.store == nil {
		return nil
	}
	if err := s.store(v); err != nil {
		return fmt.Errorf("store feature version %d: %w", v, err)
	}
	s.stored = v
	return nil
}

// Activate records that the cluster has reached version v. It calls Prepare first.
func (s *State) Activate(v Version) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.prepareLocked(v); err != nil {
		return err
	}
	s.active.Store(uint32(max(v, s.Active())))
	return nil
}

// SetRaiser sets the function that Require calls when the cluster's version is too low.
func (s *State) SetRaiser(r Raiser) { s.raiser.Store(&r) }

// Require returns nil if the cluster has version v, which all members then support for good. It
// costs one atomic load in that case. Otherwise it tries to raise the version, and returns a
// *problem.Error that names the nodes that prevent it. what is the subject of that message, such as
// "a read replica".
func (s *State) Require(ctx context.Context, v Version, what string) error {
	if s.Active() >= v {
		return nil
	}
	obstacles := "this node is not part of a running cluster"
	if raise := s.raiser.Load(); raise != nil {
		var err error
		if obstacles, err = (*raise)(ctx, v); err != nil || s.Active() >= v {
			return err
		}
	}
	return problem.New(problem.Unsupported, "%s needs feature version %d, but the cluster has version %d: %s", what, v, s.Active(), obstacles).
		WithHint("upgrade and start every node, and remove cluster.max_feature_version from its settings; the version then rises by itself")
}
