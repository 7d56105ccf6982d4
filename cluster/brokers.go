package cluster

import (
	"context"
	"net"
	"strconv"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/log"
)

// Brokers implements node.Cluster. It omits nodes whose removal has begun.
func (c *Cluster) Brokers() ([]node.Broker, error) {
	nodes, err := c.Nodes()
	var brokers []node.Broker
	for _, n := range nodes {
		host, port, splitErr := net.SplitHostPort(n.Kafka)
		number, numberErr := strconv.ParseUint(port, 10, 16)
		if splitErr == nil && numberErr == nil && !c.departed(n.ID) {
			brokers = append(brokers, node.Broker{
				Node: int32(n.ID), Host: host, Port: int32(number), Down: c.down(n.ID), Rack: c.rack(n.ID), ReadReplica: n.ReadReplica,
			})
		}
	}
	return brokers, err
}

// Leader implements node.Cluster.
func (c *Cluster) Leader() (node int32, term uint64) {
	l := c.o.Log.Leader()
	return int32(l.Node()), l.Term
}

// Replicas implements node.Cluster.
func (c *Cluster) Replicas(ctx context.Context) ([]node.Replica, error) {
	status, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	var replicas []node.Replica
	for _, n := range status.Nodes {
		if n.Role == "removed" {
			continue
		}
		r := node.Replica{Node: int32(n.Node), Votes: n.Role != "learner" && n.Role != "read_replica", Applied: -1}
		if at, err := log.ParsePosition(n.Position); err == nil && n.Position != "" {
			r.Applied = int64(at.Part(1).Index)
		}
		replicas = append(replicas, r)
	}
	return replicas, nil
}
