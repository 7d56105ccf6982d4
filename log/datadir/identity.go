package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/types"
	"kalamlog.dev/kalam/log/raftstore"
)

// TargetOf is the name by which Raft addresses a node.
func TargetOf(n types.NodeID) string { return "node-" + strconv.FormatUint(uint64(n), 10) }

// soloTarget is the name that the first release gave a node without peers.
const soloTarget = "solo"

// ValidTarget reports whether Raft may be given target.
func ValidTarget(target string) bool {
	digits, ok := strings.CutPrefix(target, "node-")
	n, err := strconv.ParseUint(digits, 10, 64)
	return target == soloTarget || ok && err == nil && n >= 1 && n <= types.MaxNodeID
}

// Identity says which replica's data a directory holds. It is written before the first entry and
// outlives all of them: without it a directory that was emptied could not be told from one that was
// never used.
type Identity struct {
	Node    types.NodeID    `json:"node"`
	Replica types.ReplicaID `json:"replica"`
	Target  string          `json:"target"`            // of the node
	Cluster string          `json:"cluster,omitempty"` // id of the cluster, once known

	// targets of the first members; none for a replica that joined later
	Members map[types.ReplicaID]string `json:"members,omitempty"`

	// false until a replica that joined has caught up
	Voter bool `json:"voter"`

	// Raft groups with which the cluster was created; 0: 1
	Groups int `json:"groups,omitempty"`
	// the groups after those, in order; they need feature.Growth
	Added []AddedGroup `json:"added,omitempty"`
	// the groups that live on some of the nodes; they need feature.Conversions
	Placed map[types.GroupID]PlacedGroup `json:"placed,omitempty"`

	// Compared is set for a replica that joined a cluster of feature.Conversions or later, or whose
	// data have been found equal to the voters' since.
	Compared bool `json:"compared,omitempty"`
	// Diverged says how the replica differs from those of the other nodes, if that is known.
	Diverged string `json:"diverged,omitempty"`

	Former   string    `json:"former,omitempty"`   // id of the cluster that this one was recovered from
	Recovery *Recovery `json:"recovery,omitempty"` // set while that recovery is unfinished
}

// AddedGroup is a Raft group that was added to a running cluster.
type AddedGroup struct {
	// targets of its first members; none if this replica joined it later
	Members map[types.ReplicaID]string `json:"members,omitempty"`
}

// PlacedGroup is the place of a node in one Raft group.
type PlacedGroup struct {
	Version uint64          `json:"version,omitempty"` // of the assignment that the node has followed last
	Replica types.ReplicaID `json:"replica,omitempty"` // 0: it has none
	Voter   bool            `json:"voter,omitempty"`
	// targets of the group's first members; none if the replica joined it later
	Members map[types.ReplicaID]string `json:"members,omitempty"`
}

// In returns the place of the node in a group, and whether that group is placed.
func (id Identity) In(group types.GroupID) (_ PlacedGroup, placed bool) {
	p, placed := id.Placed[group]
	if !placed {
		p = PlacedGroup{Replica: id.Replica, Voter: id.Voter, Members: id.Members}
		if i := int(group) - id.InitialGroups() - 1; i >= 0 && i < len(id.Added) {
			p.Members = id.Added[i].Members
		}
	}
	p.Voter = p.Voter || len(p.Members) > 0 && group != types.FirstGroup
	return p, placed
}

// FirstIdentity is that of a node of a new cluster of nodes, which includes itself.
func FirstIdentity(node types.NodeID, nodes ...types.NodeID) Identity {
	id := Identity{Node: node, Replica: types.ReplicaID(node), Target: TargetOf(node), Voter: true, Members: make(map[types.ReplicaID]string)}
	for _, n := range nodes {
		id.Members[types.ReplicaID(n)] = TargetOf(n)
	}
	return id
}

// JoiningIdentity is that of a replica that was added to a cluster.
func JoiningIdentity(replica types.ReplicaID, cluster string) Identity {
	return Identity{Node: replica.Node(), Replica: replica, Target: TargetOf(replica.Node()), Cluster: cluster}
}

// IsFounder reports whether the replica is one of those with which its cluster began.
func (id Identity) IsFounder() bool { return len(id.Members) > 0 }

// Uncompared reports whether the replica may have diverged unnoticed under an earlier release.
func (id Identity) Uncompared() bool { return !id.IsFounder() && !id.Compared }

// GroupCount returns how many Raft groups the cluster has.
func (id Identity) GroupCount() int { return id.InitialGroups() + len(id.Added) }

// InitialGroups returns how many Raft groups the cluster was created with.
func (id Identity) InitialGroups() int { return max(id.Groups, 1) }

// AloneIn returns id as the only initial member of a number of groups, which includes the initial ones.
func (id Identity) AloneIn(groups int) Identity {
	id.Members, id.Voter = map[types.ReplicaID]string{id.Replica: id.Target}, true
	id.Diverged, id.Placed = "", nil
	id.Added = append([]AddedGroup(nil), slices.Repeat([]AddedGroup{{Members: id.Members}}, groups-id.InitialGroups())...)
	return id
}

// Check returns an error if id is inconsistent.
func (id Identity) Check() error {
	switch {
	case id.Groups < 0 || id.GroupCount() > MaxGroups:
		return fmt.Errorf("log: a cluster has 1 to %d Raft groups, not %d", MaxGroups, id.Groups+len(id.Added))
	case id.Node < 1 || id.Node > types.MaxNodeID:
		return fmt.Errorf("log: the node id %d is not between 1 and %d", id.Node, types.MaxNodeID)
	case id.Replica.Node() != id.Node:
		return fmt.Errorf("log: replica %d is none of node %d", id.Replica, id.Node)
	case !ValidTarget(id.Target):
		return fmt.Errorf("log: %q is no target", id.Target)
	case len(id.Members) > 0 && id.Members[id.Replica] != id.Target:
		return errors.New("log: the first members must include this node")
	}
	return nil
}

const (
	identityHeading = "kalam node 2 " // then the CRC-32C of what follows the line, in hexadecimal

	// Releases without feature versions write this heading, and refuse a directory with any other.
	unversionedHeading = "kalam node 1 "
)

// ReadIdentity returns whose data dir holds. The error is fs.ErrNotExist if it holds none.
func ReadIdentity(files vfs.FS, dir string) (Identity, error) {
	if err := RefuseRestoring(files, dir); err != nil {
		return Identity{}, err
	}
	path := filepath.Join(dir, IdentityFile)
	data, err := fileio.ReadFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return firstRelease(files, dir)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("read identity: %w", err)
	}
	id, err := decodeIdentity(data)
	if err != nil {
		return Identity{}, &fileio.CorruptionError{Path: path, Err: err}
	}
	return id, nil
}

// firstRelease returns the identity of a directory that the first release made: a node 1 without
// peers. It refuses a directory of a later release that has lost its identity file.
func firstRelease(files vfs.FS, dir string) (Identity, error) {
	if _, err := files.Stat(filepath.Join(dir, layout.ProgressFile)); err != nil {
		return Identity{}, err
	}
	if target := raftstore.LastAddress(filepath.Join(dir, layout.RaftDir)); target != "" && target != soloTarget {
		return Identity{}, fmt.Errorf("the file %s is missing: %s", filepath.Join(dir, IdentityFile), fileio.LostFileAdvice)
	}
	return Identity{Node: 1, Replica: 1, Target: soloTarget, Voter: true, Members: map[types.ReplicaID]string{1: soloTarget}}, nil
}

// WriteIdentity makes id durable in dir. From then on releases without feature versions refuse dir.
func WriteIdentity(files vfs.FS, dir string, id Identity) error {
	if err := RefuseRestoring(files, dir); err != nil {
		return err
	}
	return writeIdentity(files, dir, id)
}

// updating orders the calls of UpdateIdentity. Other processes are excluded by the lock of the directory.
var updating sync.Mutex

// UpdateIdentity changes some fields of the identity in dir. If there is no identity file, it starts from id.
func UpdateIdentity(files vfs.FS, dir string, id Identity, change func(*Identity)) error {
	updating.Lock()
	defer updating.Unlock()
	if _, err := files.Stat(filepath.Join(dir, IdentityFile)); !errors.Is(err, fs.ErrNotExist) {
		if id, err = ReadIdentity(files, dir); err != nil {
			return err
		}
	}
	change(&id)
	return WriteIdentity(files, dir, id)
}

func writeIdentity(files vfs.FS, dir string, id Identity) error {
	if err := id.Check(); err != nil {
		return err
	}
	data, err := encodeIdentity(id)
	if err != nil {
		return err
	}
	if err := fileio.ReplaceFile(files, filepath.Join(dir, IdentityFile), data); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

func encodeIdentity(id Identity) ([]byte, error) {
	body, err := json.Marshal(id)
	if err != nil {
		return nil, fmt.Errorf("encode identity: %w", err)
	}
	body = append(body, '\n')
	return fmt.Appendf(nil, "%s%08x\n%s", identityHeading, fileio.Checksum(0, body), body), nil
}

func decodeIdentity(data []byte) (Identity, error) {
	heading, body, ok := strings.Cut(string(data), "\n")
	sum, known := strings.CutPrefix(heading, identityHeading)
	if !known {
		sum, known = strings.CutPrefix(heading, unversionedHeading)
	}
	if !ok || !known {
		return Identity{}, errors.New("identity of an unknown format")
	}
	if sum != fmt.Sprintf("%08x", fileio.Checksum(0, []byte(body))) {
		return Identity{}, errors.New("wrong checksum")
	}
	var id Identity
	if err := json.Unmarshal([]byte(body), &id); err != nil {
		return Identity{}, err
	}
	return id, id.Check()
}

// Recovery marks the Identity of a node that is being made the only member of a new cluster. Such a
// node must not start: it may have applied entries that its former cluster never committed.
type Recovery struct {
	Replayed bool   `json:"replayed,omitempty"` // the state has all that the Raft log had
	Term     uint64 `json:"term,omitempty"`     // the highest of the former cluster, if Replayed
}

// Recovered returns the identity that the node has as the only member of a new cluster. The replica
// keeps its number, which is part of its keys in Redis.
func (id Identity) Recovered(cluster string, groups int) Identity {
	id.Former, id.Cluster, id.Recovery = id.Cluster, cluster, nil
	return id.AloneIn(groups)
}

// RaftReplica describes id to the Raft store.
func (id Identity) RaftReplica() raftstore.Replica {
	added := make(map[uint64]map[uint64]string, len(id.Added))
	for i, g := range id.Added {
		added[uint64(id.InitialGroups()+i+1)] = raftMembers(g.Members)
	}
	placed := make(map[uint64]raftstore.PlacedReplica, len(id.Placed))
	for group := range id.Placed {
		p, _ := id.In(group)
		placed[uint64(group)] = raftstore.PlacedReplica{ID: uint64(p.Replica), Voter: p.Voter, InitialMembers: raftMembers(p.Members)}
	}
	return raftstore.Replica{
		ID: uint64(id.Replica), Node: uint64(id.Node), Target: id.Target, Voter: id.Voter, InitialMembers: raftMembers(id.Members), Added: added,
		Placed: placed,
	}
}

func raftMembers(targets map[types.ReplicaID]string) map[uint64]string {
	members := make(map[uint64]string, len(targets))
	for r, target := range targets {
		members[uint64(r)] = target
	}
	return members
}

// MaxGroups is the most groups that a cluster can have.
const MaxGroups = 64

// IsSoleVoter reports whether the stopped node in dir is the only voter of all its Raft groups. It
// reads the Raft log, so it also sees membership changes after the last checkpoint. It applies no
// entries, and a release without feature versions can still open dir afterward.
func IsSoleVoter(dir string, id Identity, logger *slog.Logger) (sole bool, err error) {
	lock, err := Lock(vfs.Default, dir)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	return raftstore.IsSoleVoter(filepath.Join(dir, layout.RaftDir), id.RaftReplica(), id.GroupCount(), logger)
}
