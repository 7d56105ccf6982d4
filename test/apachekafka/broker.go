// Package apachekafka runs a broker of Apache Kafka as a child, for the judges and benchmarks that
// put Kalam beside it. It is not part of the server.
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

	"kalamlog.dev/kalam/internal/port"
)

// Broker is a running broker, which is its own controller. Its methods, except Restart, may be
// called from several goroutines.
type Broker struct {
	Address string // host:port

	jars, config string // paths

	cmd     *exec.Cmd
	exited  chan struct{}
	err     error // of Wait, valid once exited is closed
	output  *watcher
	release func()
}

// Options say what to run.
type Options struct {
	Jars     string   // directory with the jars of Kafka, as "make kafka-compat" fetches them
	Dir      string   // for its data; it is made
	Settings []string // of server.properties, name=value, beside what one broker needs
}

// started is what the broker logs when it serves clients.
const started = "Kafka Server started"

// Start formats a data directory and starts a broker on it. It returns when the broker serves.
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
	_ = b.cmd.Process.Signal(syscall.SIGTERM) // it may be gone already
	select {
	case <-b.exited:
		return b.launch(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// launch starts the process and returns when it serves.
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
		_ = b.cmd.Process.Kill() // it may be gone already
		<-b.exited
		return fmt.Errorf("Apache Kafka did not serve in time: %w\n%s", ctx.Err(), b.output) //nolint:staticcheck // a name
	}
}

// properties returns the configuration of a single broker. Its internal topics have one replica,
// and groups begin without the usual delay of three seconds.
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

// Kill ends the broker with SIGKILL and waits for its end.
func (b *Broker) Kill() {
	_ = b.cmd.Process.Kill() // it may be gone already
	<-b.exited
	b.release()
}

// PID returns the process id of the broker.
func (b *Broker) PID() int { return b.cmd.Process.Pid }

// Output returns the end of what the broker printed.
func (b *Broker) Output() string { return b.output.String() }

// Java returns a command that runs a class of the jars in a directory. It logs on standard error,
// and dies with this process.
func Java(ctx context.Context, jars, class string, args ...string) *exec.Cmd {
	args = append([]string{"-Xmx1g", "-cp", filepath.Join(jars, "*"), class}, args...)
	cmd := exec.CommandContext(ctx, "java", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// watcher keeps the end of an output and waits for a word in it.
type watcher struct {
	word string
	seen chan struct{} // closed when the word has come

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
