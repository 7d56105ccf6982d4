package log

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/raftstore"
)

// The named integers of a cluster.
type (
	// NodeID is the number that the configuration gives a node, from 1. It stays when the node's
	// disk is replaced.
	NodeID uint64
	// ReplicaID identifies one incarnation of a node in its groups. A node that has lost its data
	// rejoins with a new ReplicaID, because its earlier acknowledgments and votes are lost and Raft
	// must not treat it as the same replica.
	ReplicaID uint64
)

// MaxNodeID is the highest NodeID: a ReplicaID is the node's plus a multiple of MaxNodeID + 1.
const MaxNodeID = incarnationStride - 1

const incarnationStride = 1 << 10

// Node returns the node of which r is an incarnation.
func (r ReplicaID) Node() NodeID { return NodeID(r % incarnationStride) }

// next returns the next incarnation of the same node.
func (r ReplicaID) next() ReplicaID { return r + incarnationStride }

// TargetOf is the name by which Raft addresses a node.
func TargetOf(n NodeID) string { return "node-" + strconv.FormatUint(uint64(n), 10) }

// soloTarget is the name that the first release gave a node without peers.
const soloTarget = "solo"

// validTarget reports whether Raft may be given target.
func validTarget(target string) bool {
	digits, ok := strings.CutPrefix(target, "node-")
	n, numeric := parseDigits(digits)
	return target == soloTarget || ok && numeric && n >= 1 && n <= MaxNodeID
}

// Identity says which replica's data a directory holds. It is written before the first entry and
// outlives all of them: without it a directory that was emptied could not be told from one that was
// never used.
type Identity struct {
	Node    NodeID    `json:"node"`
	Replica ReplicaID `json:"replica"`
	Target  string    `json:"target"`            // of the node
	Cluster string    `json:"cluster,omitempty"` // id of the cluster, once known

	// targets of the first members; none for a replica that joined later
	Members map[ReplicaID]string `json:"members,omitempty"`

	// false until a replica that joined has caught up
	Voter bool `json:"voter"`

	// Raft groups of the cluster, which never change; 0: 1
	Groups int `json:"groups,omitempty"`

	Former   string    `json:"former,omitempty"`   // id of the cluster that this one was recovered from
	Recovery *Recovery `json:"recovery,omitempty"` // set while that recovery is unfinished
}

// FirstIdentity is that of a node of a new cluster of nodes, which includes itself.
func FirstIdentity(node NodeID, nodes ...NodeID) Identity {
	id := Identity{Node: node, Replica: ReplicaID(node), Target: TargetOf(node), Voter: true, Members: make(map[ReplicaID]string)}
	for _, n := range nodes {
		id.Members[ReplicaID(n)] = TargetOf(n)
	}
	return id
}

// JoiningIdentity is that of a replica that was added to a cluster.
func JoiningIdentity(replica ReplicaID, cluster string) Identity {
	return Identity{Node: replica.Node(), Replica: replica, Target: TargetOf(replica.Node()), Cluster: cluster}
}

// GroupCount returns how many Raft groups the cluster has.
func (id Identity) GroupCount() int { return max(id.Groups, 1) }

func (id Identity) check() error {
	switch {
	case id.Groups < 0 || id.Groups > MaxGroups:
		return fmt.Errorf("log: a cluster has 1 to %d Raft groups, not %d", MaxGroups, id.Groups)
	case id.Node < 1 || id.Node > MaxNodeID:
		return fmt.Errorf("log: the node id %d is not between 1 and %d", id.Node, MaxNodeID)
	case id.Replica.Node() != id.Node:
		return fmt.Errorf("log: replica %d is none of node %d", id.Replica, id.Node)
	case !validTarget(id.Target):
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
func ReadIdentity(dir string) (Identity, error) {
	if err := refuseRestoring(dir); err != nil {
		return Identity{}, err
	}
	path := filepath.Join(dir, IdentityFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return firstRelease(dir)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("read identity: %w", err)
	}
	id, err := decodeIdentity(data)
	if err != nil {
		return Identity{}, &CorruptionError{Path: path, Err: err}
	}
	return id, nil
}

// firstRelease returns the identity of a directory that the first release made: a node 1 without
// peers. It refuses a directory of a later release that has lost its identity file.
func firstRelease(dir string) (Identity, error) {
	if _, err := os.Stat(filepath.Join(dir, progressFileName)); err != nil {
		return Identity{}, err
	}
	if target := raftstore.LastAddress(filepath.Join(dir, raftDir)); target != "" && target != soloTarget {
		return Identity{}, fmt.Errorf("the file %s is missing: %s", filepath.Join(dir, IdentityFile), lostFileAdvice)
	}
	return Identity{Node: 1, Replica: 1, Target: soloTarget, Voter: true, Members: map[ReplicaID]string{1: soloTarget}}, nil
}

// WriteIdentity makes id durable in dir. From then on releases without feature versions refuse dir.
func WriteIdentity(dir string, id Identity) error {
	if err := refuseRestoring(dir); err != nil {
		return err
	}
	return writeIdentity(dir, id)
}

func writeIdentity(dir string, id Identity) error {
	if err := id.check(); err != nil {
		return err
	}
	data, err := encodeIdentity(id)
	if err != nil {
		return err
	}
	if err := fileio.ReplaceFile(vfs.Default, filepath.Join(dir, IdentityFile), data); err != nil {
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
	return fmt.Appendf(nil, "%s%08x\n%s", identityHeading, checksum(0, body), body), nil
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
	if sum != fmt.Sprintf("%08x", checksum(0, []byte(body))) {
		return Identity{}, errors.New("wrong checksum")
	}
	var id Identity
	if err := json.Unmarshal([]byte(body), &id); err != nil {
		return Identity{}, err
	}
	return id, id.check()
}
