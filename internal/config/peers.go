package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// maxNodeID is the highest number of a node. It equals log.MaxNodeID.
const maxNodeID = 1023

// maxGroups is the largest number of Raft groups of a cluster. It equals log.MaxGroups.
const maxGroups = 64

// parsePeer parses a peer such as "1=host:port".
func parsePeer(s string) (node int, address string, err error) {
	number, address, ok := strings.Cut(s, "=")
	node, nerr := strconv.Atoi(strings.TrimSpace(number))
	if !ok || nerr != nil || node < 1 || node > maxNodeID {
		return 0, "", fmt.Errorf("%q is not a node with its address: want NODE=host:port such as 1=10.0.0.1:2901", s)
	}
	address = strings.TrimSpace(address)
	return node, address, checkAddress(address)
}

// faults returns an error for each peer that is not valid or contradicts another, and one if the
// node has peers but no address of its own.
func (c Cluster) faults() []error {
	var faults []error
	seen := map[int]bool{}
	addresses := map[string]int{}
	for _, p := range c.Peers {
		node, address, err := parsePeer(p)
		switch other := addresses[address]; {
		case err != nil:
			faults = append(faults, fmt.Errorf("cluster.peers: %w", err))
			continue
		case seen[node]:
			faults = append(faults, fmt.Errorf("cluster.peers: node %d is listed twice", node))
		case other != 0:
			faults = append(faults, fmt.Errorf("cluster.peers: nodes %d and %d have the same address", other, node))
		}
		seen[node], addresses[address] = true, node
	}
	if len(c.Peers) > 0 && c.Listen() == "" {
		faults = append(faults, errors.New("cluster.raft: a node with peers must listen for them; set it to host:port, or list the node itself in cluster.peers"))
	}
	if _, listed := c.Members()[c.NodeID]; c.ReadReplica && (len(c.Peers) == 0 || listed && len(c.Peers) == 1) {
		faults = append(faults, errors.New("cluster.read_replica: a read replica needs another node in cluster.peers"))
	}
	return faults
}

// Listen returns the address at which the node listens for its peers: Raft or, if that is empty,
// the node's own address in Peers. It returns "" for a node without peers.
func (c Cluster) Listen() string {
	if c.Raft != "" {
		return c.Raft
	}
	return c.Members()[c.NodeID]
}
