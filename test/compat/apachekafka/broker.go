// Package apachekafka runs an Apache Kafka broker as a child process, for the tests and benchmarks
// that compare Kalam with it. It is not part of the server.
package apachekafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"kalamlog.dev/kalam/internal/testkit/port"
)

// Broker is a running broker that also acts as its own controller. Its methods are safe for
// concurrent use, except Restart.
type Broker struct {
	Address string // host:port

	jars, config string // paths

	cmd     *exec.Cmd
	exited  chan struct{}
	err     error // result of Wait, valid once exited is closed
	output  *watcher
	release func()
}

// Options configures the broker.
type Options struct {
	Jars     string   // directory of the Kafka JAR files that "make kafka-compat" downloads
	Dir      string   // data directory; created by Start
	Settings []string // additional entries for server.properties, as name=value
}

// started is the message that the broker logs when it is ready for clients.
const started = "Kafka Server started"

// Start formats a data directory and starts a broker on it. It returns when the broker is ready.
func Start(ctx context.Context, o Options) (*Broker, error) {
	listener, freeListener, err := port.Reserve()
	if err != nil {
		return nil, err
	}
	controller, freeController, err := port.Reserve()
	if err != nil {
		freeListener()
		return nil, err
	}
	b := &Broker{
		Address: listener, jars: o.Jars, config: filepath.Join(o.Dir, "server.properties"),
		release: func() { freeListener(); freeController() },
	}
	if err := b.start(ctx, o, controller); err != nil {
		b.release()
		return nil, err
	}
	return b, nil
}

func (b *Broker) start(ctx context.Context, o Options, controller string) error {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(b.config, []byte(b.properties(o, controller)), 0o600); err != nil {
		return err
	}
	format := Java(ctx, o.Jars, "kafka.tools.StorageTool", "format", "-t", "a2FsYW1sb2cuZGV2LnRlcw", "-c", b.config)
	if said, err := format.CombinedOutput(); err != nil {
		return fmt.Errorf("format the storage of Apache Kafka: %w\n%s", err, said)
	}
	return b.launch(ctx)
}

// Restart stops the broker cleanly and starts it again with the same data and address.
func (b *Broker) Restart(ctx context.Context) error {
	_ = b.cmd.Process.Signal(syscall.SIGTERM) // the process may have exited
	select {
	case <-b.exited:
		return b.launch(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// launch starts the process and waits until it is ready.
func (b *Broker) launch(ctx context.Context) error {
	b.exited, b.output = make(chan struct{}), &watcher{word: started, seen: make(chan struct{})}
	b.cmd = Java(context.WithoutCancel(ctx), b.jars, "kafka.Kafka", b.config)
	b.cmd.Stdout, b.cmd.Stderr = b.output, b.output
	if err := b.cmd.Start(); err != nil {
		close(b.exited)
		return fmt.Errorf("start Apache Kafka: %w", err)
	}
	go func() {
		b.err = b.cmd.Wait()
		close(b.exited)
	}()
	select {
	case <-b.output.seen:
		return nil
	case <-b.exited:
		return fmt.Errorf("Apache Kafka ended before it served: %w\n%s", errors.Join(b.err), b.output) //nolint:staticcheck // a name
	case <-ctx.Done():
		_ = b.cmd.Process.Kill() // the process may have exited
		<-b.exited
		return fmt.Errorf("Apache Kafka did not serve in time: %w\n%s", ctx.Err(), b.output) //nolint:staticcheck // a name
	}
}

// properties returns the configuration of a single broker. Internal topics have one replica, and
// the default three-second delay before a group's first rebalance is disabled.
func (b *Broker) properties(o Options, controller string) string {
	return strings.Join(append([]string{
		"process.roles=broker,controller",
		"node.id=1",
		"controller.quorum.voters=1@" + controller,
		"listeners=PLAINTEXT://" + b.Address + ",CONTROLLER://" + controller,
		"controller.listener.names=CONTROLLER",
		"log.dirs=" + filepath.Join(o.Dir, "data"),
		"offsets.topic.replication.factor=1",
		"transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1",
		"share.coordinator.state.topic.min.isr=1",
		"group.initial.rebalance.delay.ms=0",
	}, o.Settings...), "\n") + "\n"
}

// Kill sends SIGKILL and waits for the broker to exit.
func (b *Broker) Kill() {
	_ = b.cmd.Process.Kill() // the process may have exited
	<-b.exited
	b.release()
}

// PID returns the process id of the broker.
func (b *Broker) PID() int { return b.cmd.Process.Pid }

// Output returns the broker's most recent output.
func (b *Broker) Output() string { return b.output.String() }

// Java returns a command that runs a class from the JAR files in a directory. The command logs to
// standard error and is killed when this process exits.
func Java(ctx context.Context, jars, class string, args ...string) *exec.Cmd {
	args = append([]string{"-Xmx1g", "-cp", filepath.Join(jars, "*"), class}, args...)
	cmd := exec.CommandContext(ctx, "java", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// watcher keeps the most recent output of a process and watches it for a string.
type watcher struct {
	word string
	seen chan struct{} // closed when the string has appeared

	mu   sync.Mutex
	text []byte
	done bool
}

const kept = 64 << 10 // bytes

func (w *watcher) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p...)
	if !w.done && bytes.Contains(w.text, []byte(w.word)) {
		w.done = true
		close(w.seen)
	}
	if n := len(w.text) - kept; n > 0 {
		w.text = append(w.text[:0], w.text[n:]...)
	}
	return len(p), nil
}

func (w *watcher) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return string(w.text)
}
