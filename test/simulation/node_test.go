package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// role is how a node enters its cluster.
type role int

const (
	founder role = iota
	joiningVoter
	readReplica
)

// node is a machine. It runs one process after another, until it is removed.
type node struct {
	round  *round
	id     log.NodeID
	role   role
	rng    *rand.Rand
	remove func()

	mu       sync.Mutex
	disk     *disk
	process  *process // the latest
	serving  bool
	downtime time.Duration // after the latest process
}

// errDown is what a client gets from a node that is not serving, or stops before it answers.
var errDown = errors.New("the node is down")

func startNode(r *round, id log.NodeID, role role, d *disk) *node {
	n := &node{round: r, id: id, role: role, disk: d, rng: r.random("node", id)}
	n.remove = together(r.life, n.run)
	return n
}

func (n *node) run(ctx context.Context) {
	for clock.Sleep(ctx, n.pause()) {
		n.mu.Lock()
		p := newProcess(ctx, n)
		n.process = p
		n.mu.Unlock()
		err := p.open()
		if err == nil {
			err = n.serve(p)
		}
		if p.life.Err() == nil && !isTransient(err) {
			n.round.violate(fmt.Sprintf("node %d has stopped", n.id), err)
		}
		p.logger.Info("process ends", "error", err)
		err = p.close()
		if !p.crashed.Load() && ctx.Err() == nil {
			n.round.violate(fmt.Sprintf("shut down node %d", n.id), err)
		}
	}
}

func (n *node) pause() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.downtime + 10*time.Millisecond
}

// serve admits clients until the process is stopped or fails.
func (n *node) serve(p *process) error {
	p.logger.Info("process serves")
	n.setServing(true)
	defer n.setServing(false)
	select {
	case <-p.life.Done():
		return nil
	case <-p.log.Failed():
		return fmt.Errorf("the log has failed: %s", p.log.Err()) //nolint:errorlint // it is never transient
	}
}

func (n *node) setServing(serving bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.serving = serving
}

// requestTimeout is how long a client waits for an answer.
const requestTimeout = 8 * time.Second

// ask is use with a client's timeout.
func (n *node) ask(ctx context.Context, f func(context.Context, *process) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return n.use(ctx, f)
}

// use calls f as root with the serving process, and with a context that ends when that stops.
func (n *node) use(ctx context.Context, f func(context.Context, *process) error) error {
	n.mu.Lock()
	if !n.serving {
		n.mu.Unlock()
		return errDown
	}
	p := n.process
	p.clients.Add(1)
	n.mu.Unlock()
	defer p.clients.Done()
	ctx, cancel := context.WithCancel(identity.NewContext(ctx, identity.Root))
	defer cancel()
	defer context.AfterFunc(p.life, cancel)()
	err := f(ctx, p)
	if err != nil && (p.life.Err() != nil || ctx.Err() != nil) {
		return fmt.Errorf("%w, or too slow: %s", errDown, err) //nolint:errorlint // the client never sees it
	}
	return err
}

// restart shuts the process down in order.
func (n *node) restart(downtime time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != nil {
		n.downtime = downtime
		n.process.stop()
	}
}

// crash ends the process at once. It still has to be closed, but nothing that it does from now on
// reaches the other nodes or the disk of the next process.
func (n *node) crash(keptPercent int, downtime time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.process; p != nil {
		p.crashed.Store(true)
		p.raft.Kill()
		p.endpoint.Close()
		p.stop()
	}
	d, err := n.disk.crash(keptPercent, n.rng)
	n.round.violate("crash a disk", err)
	n.disk, n.downtime = d, downtime
	n.round.logger.Info("CRASH", "node", n.id, "kept_percent", keptPercent, "downtime", downtime)
	n.round.count("crashes", 1)
}

// crashLater crashes the node just before the nth change of its disk from now.
func (n *node) crashLater(changes, keptPercent int, downtime time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk.after(changes, func() { n.crash(keptPercent, downtime) })
}
