package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// initFile is a request to found a cluster. It is in the data directory so that it cannot outlive
// the data, as a setting would.
const initFile = "INIT"

// listenTime returns how long an empty node waits for a call from a member before it founds a
// cluster. Members call every watchEvery. A node that lists no other one has only this sign of a
// cluster, and waits longer.
func (s FindOptions) listenTime() time.Duration {
	if len(s.first()) > 1 {
		return 3 * watchEvery / 2
	}
	return 3 * watchEvery
}

// Init asks the node that uses the empty data directory dir to found a cluster. The node may be
// running or be started later. It discards the request if it finds an existing cluster.
func Init(dir string) error {
	id, err := datadir.ReadIdentity(vfs.Default, dir)
	if err == nil {
		return fmt.Errorf("%s has the data of node %d already: a cluster is founded only once", dir, id.Node)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := datadir.Make(dir); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, initFile), nil, 0o600); err != nil {
		return fmt.Errorf("request a new cluster: %w", err)
	}
	return nil
}

// mayFound reports whether the settings or Init allow this node to found a cluster.
func (s FindOptions) mayFound() bool {
	if !s.AwaitInit {
		return true
	}
	_, err := os.Stat(filepath.Join(s.Dir, initFile))
	return err == nil
}

// discardInit removes the request of Init, if there is one.
func (s FindOptions) discardInit() error {
	if err := os.Remove(filepath.Join(s.Dir, initFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the request for a new cluster: %w", err)
	}
	return nil
}

const awaitingInit = `if this is a new cluster, run "kalam cluster init" on one of its nodes`

// first returns the nodes that would found a cluster: those configured, if this one is among them.
func (s FindOptions) first() []log.NodeID {
	if _, listed := s.Peers[s.Node]; s.ReadReplica || !listed && len(s.Peers) > 0 {
		return nil
	}
	if len(s.Peers) == 0 {
		return []log.NodeID{s.Node}
	}
	return slices.Sorted(maps.Keys(s.Peers))
}

// tryAlone is try for a node without a listener for peers.
func (s FindOptions) tryAlone() (id log.Identity, why string, err error) {
	if !s.mayFound() {
		return id, awaitingInit, nil
	}
	return s.found(s.Node), "", nil
}

// try joins a cluster if there is any sign of one, and otherwise founds one if that is allowed.
// Without an identity and error, why says what is missing. listened is closed after listenTime.
func (s FindOptions) try(ctx context.Context, listened <-chan struct{}) (id log.Identity, why string, err error) {
	first := s.first()
	states, silent := s.states(ctx)
	exists := slices.ContainsFunc(states, func(st State) bool { return st.Called || st.Replica != 0 && !st.founds(first) })
	if exists || s.Contacts.cluster() != "" {
		if err := s.discardInit(); err != nil {
			return id, "", err
		}
		return s.join(ctx)
	}
	if len(first) == 0 {
		return id, strings.TrimSuffix("no member of a cluster answers: "+silent, ": "), nil
	}
	if err := s.checkFounders(states, first); err != nil {
		return id, "", err
	}
	begun := slices.ContainsFunc(states, func(st State) bool { return st.founds(first) })
	switch {
	case len(first) == 1 && s.Net.RefusedCaller():
		return id, "a node of another release calls this one, so a cluster exists: upgrade its nodes", s.discardInit()
	case !s.mayFound() && !begun:
		return id, "no cluster was found; " + awaitingInit, nil
	case silent != "":
		return id, "a cluster is founded only when all nodes in cluster.peers answer that they are empty: " + silent, nil
	case !begun && !isClosed(listened):
		return id, listening, nil
	}
	return s.found(first...), "", nil
}

const listening = "listening for members of an existing cluster"

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// checkFounders refuses to found a cluster with nodes that are configured for another one.
func (s FindOptions) checkFounders(states []State, first []log.NodeID) error {
	for _, st := range states {
		if len(st.First) == 0 {
			return fmt.Errorf("node %d is in cluster.peers, but cannot found a cluster: it is a read replica, or is not in its own cluster.peers", st.Node)
		}
		if !slices.Equal(st.First, first) {
			return fmt.Errorf("node %d and node %d are configured with different cluster.peers: %v and %v", s.Node, st.Node, first, st.First)
		}
		if err := s.checkGroups(fmt.Sprintf("the configuration of node %d", st.Node), st.Groups); err != nil {
			return err
		}
	}
	return nil
}

// found is the identity of a member of a new cluster.
func (s FindOptions) found(nodes ...log.NodeID) log.Identity {
	id := datadir.FirstIdentity(s.Node, nodes...)
	if s.Groups > 1 {
		id.Groups = s.Groups
	}
	return id
}

// states asks every other configured node. silent describes those that do not answer.
func (s FindOptions) states(ctx context.Context) (states []State, silent string) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	var failures []string
	for node := range s.Peers {
		if node == s.Node {
			continue
		}
		wg.Go(func() {
			var st State
			err := s.Contacts.caller.call(ctx, datadir.TargetOf(node), pathState, nil, &st)
			if err == nil && st.Replica == 0 && st.Node != node {
				err = fmt.Errorf("node %d answers at the address of node %d", st.Node, node)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failures = append(failures, err.Error())
				return
			}
			states = append(states, st)
		})
	}
	wg.Wait()
	slices.Sort(failures)
	return states, strings.Join(failures, "; ")
}
