package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"kalamlog.dev/kalam/test/chaos/faultfs"
	"kalamlog.dev/kalam/test/chaos/network"
	"kalamlog.dev/kalam/test/process"
)

// The ports on which every node listens, each on its own host.
const (
	httpPort  = "2900"
	kafkaPort = "9092"
	raftPort  = "7000"
)

// Node is a server with its host and disk. Only one goroutine at a time may start or stop it.
type Node struct {
	ID     int // node ID in the cluster; a replacement node gets a new one
	Place  int // slot, from 1, which selects the host and directory
	Client *process.Client
	Kafka  string // address of the Kafka listener
	Disk   *faultfs.FS
	Setup  Setup // takes effect at the next start

	cluster *Cluster
	host    *network.Host
	dir     string
	clock   time.Duration // clock offset for the next start

	mu     sync.Mutex
	server *process.Server // nil before the first start
}

func newNode(c *Cluster, place int) (*Node, error) {
	n := &Node{
		ID: place, Place: place, cluster: c, host: c.Network.Host(place), dir: filepath.Join(c.options.Dir, "n"+strconv.Itoa(place)),
	}
	n.Client = &process.Client{URL: "http://" + n.address(httpPort), HTTP: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}}
	n.Kafka = n.address(kafkaPort)
	// The data directory is created before mounting, so that its directory entry is durable.
	if err := os.MkdirAll(filepath.Join(n.dir, "below", "data"), 0o700); err != nil {
		return nil, err
	}
	if err := os.Mkdir(n.mount(), 0o700); err != nil {
		return nil, err
	}
	var err error
	n.Disk, err = faultfs.Mount(n.mount(), n.backing())
	return n, err
}

func (n *Node) mount() string              { return filepath.Join(n.dir, "disk") }
func (n *Node) data() string               { return filepath.Join(n.mount(), "data") }
func (n *Node) address(port string) string { return net.JoinHostPort(n.host.Address, port) }
func (n *Node) raft() string               { return n.address(raftPort) }

// backing returns the directory that stores the node's disk. Reading it directly is much faster, and
// does not delay the server's own file operations.
func (n *Node) backing() string { return filepath.Join(n.dir, "below") }

// LogPath returns the path of the server's log file, which covers all restarts.
func (n *Node) LogPath() string { return filepath.Join(n.dir, "server.log") }

// Start starts the server and returns when it is ready. It does nothing if the server is running.
func (n *Node) Start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	return n.start(ctx)
}

// join starts a node that must receive all data from the other nodes.
func (n *Node) join(ctx context.Context) error {
	ctx, cancel := n.WhileItChanges(ctx)
	defer cancel()
	return n.start(ctx)
}

func (n *Node) start(ctx context.Context) error {
	if n.Running() {
		return nil
	}
	config, err := n.cluster.config(n)
	if err != nil {
		return err
	}
	server, err := process.Start(ctx, process.Options{
		Binary: n.binary(), Data: n.data(), HTTP: n.address(httpPort), Kafka: n.Kafka, OldRelease: n.Setup.Previous,
		Args: []string{"--config", config}, Env: n.environment(), Log: &appender{path: n.LogPath()}, Start: n.host.Start,
	})
	if err != nil {
		return fmt.Errorf("start node %d: %w", n.ID, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.server = server
	return nil
}

func (n *Node) environment() (env []string) {
	if !n.Setup.Previous {
		env = append(env,
			"KALAM_STORAGE_SMALL_TABLE_ROWS=0",       // scans must check the data files
			"KALAM_STORAGE_UNDROP_PERIOD=0s",         // the tables of earlier rounds must not fill the disk
			"KALAM_LIMITS_TRANSACTION_SPILL_ROWS=50", // a few rows make a large transaction
		)
	}
	if n.clock != 0 {
		env = append(env, "KALAM_CLOCK_OFFSET="+n.clock.String())
	}
	return env
}

// appender appends to a file, which it reopens for each write.
type appender struct{ path string }

func (a *appender) Write(p []byte) (int, error) {
	f, err := os.OpenFile(a.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Write(p)
}

func (n *Node) current() *process.Server {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.server
}

// Running reports whether the process is running.
func (n *Node) Running() bool {
	s := n.current()
	if s == nil {
		return false
	}
	select {
	case <-s.Exited():
		return false
	default:
		return true
	}
}

// Output returns the server's most recent output since its last start.
func (n *Node) Output() string {
	if s := n.current(); s != nil {
		return s.Output()
	}
	return ""
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	if s := n.current(); s != nil {
		s.Kill()
	}
}

// Stop sends SIGTERM and expects a clean exit.
func (n *Node) Stop(ctx context.Context) error {
	if !n.Running() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	return n.current().Stop(ctx)
}

// AwaitExit waits for the server to exit on its own.
func (n *Node) AwaitExit(ctx context.Context, within time.Duration) error {
	select {
	case <-n.current().Exited():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(within):
		return fmt.Errorf("node %d still runs after %v", n.ID, within)
	}
}

// Pause suspends the process with SIGSTOP until Resume is called.
func (n *Node) Pause() { n.current().Signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (n *Node) Resume() { n.current().Signal(syscall.SIGCONT) }

// LosePower simulates a power loss on the node. About keep percent of the unsynced data survives.
func (n *Node) LosePower(keep int, rnd *rand.Rand) error {
	n.Disk.PowerOff()
	n.Kill()
	return n.Disk.PowerOn(keep, rnd)
}

// SetClock sets the node's clock offset, which takes effect at the next start.
func (n *Node) SetClock(off time.Duration) { n.clock = off }

// Wipe removes all data of a stopped node.
func (n *Node) Wipe() error {
	return errors.Join(os.RemoveAll(n.data()), os.Mkdir(n.data(), 0o700))
}

// Verify runs kalam verify on a stopped node.
func (n *Node) Verify(ctx context.Context) error {
	config, err := n.cluster.config(n)
	if err != nil {
		return err
	}
	_, err = n.tool(ctx, "verify", "--config", config, "--data", n.data())
	return err
}

// tool runs a kalam command on the node's host and returns its output.
func (n *Node) tool(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, n.cluster.options.Binary, args...)
	var out buffer
	cmd.Stdout, cmd.Stderr = &out, &out.errors
	err := n.host.Start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return nil, fmt.Errorf("kalam %s on node %d: %w: %s%s", args[0], n.ID, err, out.String(), out.errors.String())
	}
	return out.Bytes(), nil
}

// Copies returns the number of full replicas that the node has received since it started.
func (n *Node) Copies(ctx context.Context) (int, error) {
	metrics, err := n.metrics(ctx)
	return int(metrics["kalam_log_replicas_received_total"]), err
}

// AwaitCheckpoints waits until the node has taken the given number of additional checkpoints. The
// node must be receiving writes.
func (n *Node) AwaitCheckpoints(ctx context.Context, more int) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	for first := -1.0; ; {
		metrics, err := n.metrics(ctx)
		if err != nil {
			return err
		}
		made := metrics["kalam_log_checkpoints_total"]
		if first < 0 {
			first = made
		}
		if made >= first+float64(more) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("node %d makes no checkpoint: %w", n.ID, ctx.Err())
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// Receiving reports whether the node is receiving a replica, which means that its old segments have
// been removed and the new state is incomplete.
func (n *Node) Receiving() bool {
	marks, err := filepath.Glob(filepath.Join(n.data(), "segments.taking"))
	more, errMore := filepath.Glob(filepath.Join(n.data(), "groups", "*", "segments.taking"))
	return err == nil && errMore == nil && len(marks)+len(more) > 0
}

// size returns the total size of the node's files.
func (n *Node) size() (size int64) {
	_ = filepath.WalkDir(n.backing(), func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil //nolint:nilerr // a running node creates and removes files
		}
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}

const (
	// stuckTime is how long a node that is receiving a replica may leave its files unchanged. The
	// total transfer time depends on the machine and on the amount of data.
	stuckTime = time.Minute
	// catchUpTime limits the total transfer time.
	catchUpTime = 10 * time.Minute
)

// WhileItChanges returns a context that is cancelled when the node's files have not changed for
// stuckTime, or after catchUpTime. The caller must always call cancel.
func (n *Node) WhileItChanges(parent context.Context) (ctx context.Context, cancel func()) {
	parent, release := context.WithTimeout(parent, catchUpTime)
	ctx, end := context.WithCancelCause(parent)
	go func() {
		size, changed := int64(0), time.Now()
		for ctx.Err() == nil {
			if now := n.size(); now != size {
				size, changed = now, time.Now()
			}
			if time.Since(changed) > stuckTime {
				end(fmt.Errorf("nothing of node %d has changed for %v", n.ID, stuckTime))
			}
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	}()
	return ctx, func() {
		end(nil)
		release()
	}
}
