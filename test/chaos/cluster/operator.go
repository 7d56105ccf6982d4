package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Setup describes how an operator has installed a node. The zero value is the current release with
// the default configuration.
type Setup struct {
	Previous       bool // run the previous release
	FeatureVersion int  // cluster.max_feature_version; 0: no limit
	Alone          bool // cluster.peers lists only this node, as before the cluster grew
}

func (n *Node) binary() string {
	if n.Setup.Previous {
		return n.cluster.options.Previous
	}
	return n.cluster.options.Binary
}

// PreviousRunsAlone reports whether the previous release is 0.2, which cannot share a cluster with
// later releases. The Makefile names the binary after its commit.
func (c *Cluster) PreviousRunsAlone() bool { return strings.HasSuffix(c.options.Previous, "fbd8ecfa") }

// Run runs a kalam command against the node, on the node's host, and returns the output.
func (n *Node) Run(ctx context.Context, args ...string) (string, error) {
	out, err := n.tool(ctx, append(args, "--url", n.Client.URL)...)
	return string(out), err
}

// Checksum returns a checksum of the names, contents and modification times of the files in the
// data directory of a stopped node.
func (n *Node) Checksum() (string, error) {
	sum := sha256.New()
	err := filepath.WalkDir(n.backing(), func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		content, err := os.ReadFile(path)
		fmt.Fprintf(sum, "%s %d %x\n", path, info.ModTime().UnixNano(), sha256.Sum256(content))
		return err
	})
	return hex.EncodeToString(sum.Sum(nil)), err
}

// TakeBackup runs kalam backup against the node. The returned function removes the backup.
func (n *Node) TakeBackup(ctx context.Context) (remove func() error, err error) {
	dir := filepath.Join(n.dir, "online-backup")
	remove = func() error { return os.RemoveAll(dir) }
	if _, err := n.Run(ctx, "backup", dir); err != nil {
		return nil, errors.Join(err, remove())
	}
	return remove, nil
}

// ClockOffset returns how far the node's system clock is ahead of the cluster time, as reported by
// the node.
func (n *Node) ClockOffset(ctx context.Context) (time.Duration, error) {
	metrics, err := n.metrics(ctx)
	return time.Duration(metrics["kalam_clock_offset_seconds"] * float64(time.Second)), err
}

// HasDiverged reports whether the node has found, since it was last wiped, that it had diverged, or
// a transfer has found that since its last start.
func (n *Node) HasDiverged(ctx context.Context) (bool, error) {
	metrics, err := n.metrics(ctx)
	return metrics["kalam_node_diverged"]+metrics["kalam_log_partitions_diverged_total"] > 0, err
}

func (n *Node) isReadReplica() bool {
	return n.Place > n.cluster.options.Nodes-n.cluster.options.Replicas
}

// peers returns the value of cluster.peers for a node.
func (c *Cluster) peers(n *Node) string {
	var peers []string
	for _, peer := range c.nodes {
		if (peer == n || !n.Setup.Alone) && !peer.isReadReplica() {
			peers = append(peers, fmt.Sprintf(`"%d=%s"`, peer.ID, peer.raft()))
		}
	}
	return "[" + strings.Join(peers, ", ") + "]"
}
