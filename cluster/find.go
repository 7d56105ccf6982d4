package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// FindOptions configures Find.
type FindOptions struct {
	Dir    string                // data directory; must exist
	FS     vfs.FS                // of the identity in Dir, default the operating system's
	Node   log.NodeID            // as configured
	Peers  map[log.NodeID]string // as configured, addresses
	Groups int                   // as configured: Raft groups
	Join   string                // where the others reach the node if it is to add itself, "" if it waits to be added
	Net    *peer.Net             // nil: the node is alone
	Book   *peer.Book            // gets the addresses that a member tells; with Net
	Logger *slog.Logger

	// Derived has the names in Dir that hold a replica's data besides the log's files.
	Derived []string

	Contacts    *Contacts          // required with Net
	AwaitInit   bool               // a cluster is founded only after Init
	ReadReplica bool               // an empty node becomes a member only as a read replica
	NotReady    *readiness.Reasons // receives what Find waits for; may be nil
}

// pollEvery is how often a node without a place asks again, tellEvery after how many tries it says
// what it waits for.
const (
	pollEvery = 250 * time.Millisecond
	tellEvery = 40
)

// Find returns the identity under which the node starts, and makes it durable. A directory that has
// one keeps it, unless the members say that it was removed or replaced. An empty one gets its place
// from the members; if there is no sign of a cluster, the configured nodes found one together. Find
// waits as long as neither is possible.
func Find(ctx context.Context, s FindOptions) (log.Identity, error) {
	defer s.NotReady.Clear("find")
	s.FS = cmp.Or(s.FS, vfs.Default)
	if s.Contacts != nil {
		s.Contacts.waiting.Store(s.NotReady)
	}
	id, err := datadir.ReadIdentity(s.FS, s.Dir)
	switch {
	case err == nil && id.Diverged != "":
		return s.findDiverged(ctx, id)
	case err == nil:
		if err := s.confirm(ctx, id); err != nil {
			return log.Identity{}, err
		}
		return id, s.discardInit()
	case !errors.Is(err, fs.ErrNotExist):
		return log.Identity{}, err
	}
	if id, err = s.search(ctx); err != nil {
		return log.Identity{}, err
	}
	if err := datadir.WriteIdentity(s.FS, s.Dir, id); err != nil {
		return log.Identity{}, err
	}
	if s.Net != nil {
		s.Contacts.starting(id)
	}
	return id, errors.Join(s.discardInit(), s.take(ctx, id))
}

// take tells the members that a replica that joins is used from now on: should its data be lost it
// must not start again from nothing. A replica of a cluster that is only being formed has nobody to
// tell; it registers when it runs.
func (s FindOptions) take(ctx context.Context, id log.Identity) error {
	if len(id.Members) > 0 {
		return nil
	}
	c := s.Contacts.caller
	c.cluster = id.Cluster
	for {
		for _, target := range s.Contacts.targets() {
			if c.call(ctx, target, pathTake, State{Node: s.Node, Replica: id.Replica}, new(Place)) == nil {
				return nil
			}
		}
		s.NotReady.Set("find", "waiting for a member of the cluster to accept this node")
		s.Logger.Warn("waiting for a member of the cluster to take this node in")
		if !clock.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
	}
}

// checkData refuses a directory that does not fit the configuration.
func (s FindOptions) checkData(id log.Identity) error {
	switch {
	case id.Recovery != nil:
		return fmt.Errorf("the recovery of the data in %s was interrupted: run \"kalam cluster recover\" again", s.Dir)
	case id.Node != s.Node:
		return fmt.Errorf("the data in %s are those of node %d, cluster.node_id is %d", s.Dir, id.Node, s.Node)
	case s.Net == nil && (len(id.Members) != 1 || id.Diverged != ""):
		return fmt.Errorf("the data in %s are those of a node of a cluster: set cluster.raft and cluster.peers", s.Dir)
	}
	s.noteGroups(id.InitialGroups(), id.GroupCount())
	return nil
}

// keepCopy ends the messages that ask for a data directory to be emptied.
const keepCopy = `copy the directory first, and keep the copy until the other nodes have restarted or a new backup has passed "kalam backup verify"`

// confirm refuses an identity that is not, or no longer, this node's.
func (s FindOptions) confirm(ctx context.Context, id log.Identity) error {
	if err := s.checkData(id); err != nil || s.Net == nil {
		return err
	}
	s.Contacts.starting(id)
	place := s.ask(ctx, id.Cluster)
	if place == nil {
		place = s.Contacts.foreignPlace(ctx, id.Cluster)
	}
	if place == nil {
		return nil // nobody can tell now: start, and hear it from the leader
	}
	if id.Cluster == "" {
		if err := s.confirmFounder(id, place); err != nil {
			return err
		}
	}
	switch other := id.Cluster != "" && place.Cluster != "" && place.Cluster != id.Cluster; {
	case other && place.Cluster == id.Former:
		s.Logger.Warn("nodes of the cluster that this one was recovered from are running: stop them, and copy their data directories before you empty them")
	case other:
		return fmt.Errorf("the data in %s belong to cluster %s, but a peer belongs to cluster %s: if that peer is the wrong one, "+
			"as after a restore by mistake, stop it and start this node again; to join its cluster and give up these data, "+
			"empty the directory and run \"kalam cluster add\"; %s",
			s.Dir, id.Cluster, place.Cluster, keepCopy)
	case !place.Known:
		return fmt.Errorf("node %d was removed from the cluster: to add it again, empty %s and run \"kalam cluster add %d=HOST:PORT\" against a member; %s",
			id.Node, s.Dir, id.Node, keepCopy)
	case place.Replica != id.Replica:
		return fmt.Errorf("node %d was replaced: it must start from an empty %s; %s", id.Node, s.Dir, keepCopy)
	case !place.Used:
		return s.take(ctx, id)
	}
	return nil
}

// confirmFounder handles a node that stopped while it was founding a cluster, now that one exists.
// The node makes no calls until it knows the cluster's id, so it takes the addresses here.
func (s FindOptions) confirmFounder(id log.Identity, place *Place) error {
	if place.Known && place.Replica == id.Replica && id.Voter && !place.Voter {
		return fmt.Errorf("node %d began to found a new cluster, but was added to the existing cluster %s: empty %s and start again", id.Node, place.Cluster, s.Dir)
	}
	for target, address := range place.Addresses {
		if _, err := s.Book.Address(target); err != nil {
			s.Book.Set(target, address)
		}
	}
	return nil
}

// search finds a place for an empty directory.
func (s FindOptions) search(ctx context.Context) (log.Identity, error) {
	try := s.tryAlone
	if s.Net != nil {
		s.Contacts.announce(State{Node: s.Node, Target: datadir.TargetOf(s.Node), First: s.first(), Groups: s.Groups})
		listened, stop := context.WithTimeout(context.WithoutCancel(ctx), s.listenTime())
		defer stop()
		try = func() (log.Identity, string, error) { return s.try(ctx, listened.Done()) }
	}
	for tries := 0; ; tries++ {
		id, why, err := try()
		if err != nil || id.Replica != 0 {
			return id, err
		}
		s.NotReady.Set("find", "this node is not in a cluster yet: %s", why)
		if tries%tellEvery == 0 && why != listening {
			s.Logger.Warn("this node has no place in a cluster yet, waiting", "reason", why)
		}
		if !clock.Sleep(ctx, pollEvery) {
			return log.Identity{}, context.Cause(ctx)
		}
	}
}

// noteGroups warns of a cluster.groups that the operator may expect to have an effect.
func (s FindOptions) noteGroups(initial, groups int) {
	if s.Groups > 1 && s.Groups != initial && s.Groups != groups {
		s.Logger.Warn(`cluster.groups is ignored, because it applies only to a new cluster; "kalam cluster add-group" adds Raft groups`, "setting", s.Groups, "groups", groups)
	}
}

// checkGroups refuses to create a cluster with a node that wants another number of Raft groups.
func (s FindOptions) checkGroups(whose string, groups int) error {
	if groups = max(groups, 1); groups == max(s.Groups, 1) {
		return nil
	}
	return fmt.Errorf("cluster.groups is %d, and %s has %d Raft groups: the nodes of a new cluster must have the same setting",
		s.Groups, whose, groups)
}

// join takes the place that a member knows of. The replica must be in every Raft group first, or it
// would wait indefinitely for the leaders of the others.
func (s FindOptions) join(ctx context.Context) (id log.Identity, why string, err error) {
	place := s.ask(ctx, "")
	if place == nil {
		return id, "a cluster exists, but no majority of its nodes answers", nil
	}
	switch {
	case place.Used:
		return id, "", fmt.Errorf("the cluster has had node %d before, and its data are not in %s: if they are lost, run \"kalam cluster replace %d\" "+
			"against a member and start this node again", s.Node, s.Dir, s.Node)
	case (!place.Known || place.Partly) && s.Join != "":
		return id, s.addItself(ctx), nil
	case !place.Known:
		return id, fmt.Sprintf("run \"kalam cluster add %d=HOST:PORT\" against a member", s.Node), nil
	case place.Partly:
		return id, "only some Raft groups have this node: repeat the \"kalam cluster\" command that was interrupted", nil
	case s.ReadReplica && !place.ReadReplica:
		return id, "", fmt.Errorf("cluster.read_replica is set, but node %d was added as a voter: remove the setting, or remove the node and add it "+
			"with --read-replica", s.Node)
	}
	for target, address := range place.Addresses {
		s.Book.Set(target, address)
	}
	id = datadir.JoiningIdentity(place.Replica, place.Cluster)
	id.Voter, id.Groups, id.Added = place.Voter, place.Groups, make([]datadir.AddedGroup, place.AddedGroups)
	for g := range place.Placed.All() {
		if id.Placed == nil {
			id.Placed = map[log.GroupID]datadir.PlacedGroup{}
		}
		id.Placed[g] = datadir.PlacedGroup{}
	}
	id.Compared = place.FeatureVersion >= feature.Conversions
	s.noteGroups(id.InitialGroups(), id.GroupCount())
	return id, "", nil
}

// addItself has a member add this node, which then finds its place at the next try. It returns what
// the node waits for.
func (s FindOptions) addItself(ctx context.Context) (why string) {
	for _, target := range s.Contacts.targets() {
		err := s.Contacts.caller.call(ctx, target, pathAdd, Newcomer{Node: s.Node, Address: s.Join, ReadReplica: s.ReadReplica}, new(Place))
		if err == nil {
			return "the cluster has just added this node"
		}
		if why = "no member adds this node: " + err.Error(); problem.As(err) != nil && !problem.Is(err, problem.DiskFull) {
			break // the others would refuse too
		}
	}
	return why
}

// ask returns what a member knows of this node's place, nil if none answers. A member of cluster is
// preferred, unless that is "".
func (s FindOptions) ask(ctx context.Context, cluster string) (place *Place) {
	for _, target := range s.Contacts.targets() {
		p := new(Place)
		if s.Contacts.caller.call(ctx, target, pathPlace, State{Node: s.Node}, p) != nil {
			continue
		}
		if place = p; cluster == "" || p.Cluster == cluster {
			break
		}
	}
	return place
}
