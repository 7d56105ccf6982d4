package kafkajudge

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// checker consumes topic in a group until ctx is done, and passes each event to observe.
type checker func(ctx context.Context, t *testing.T, servers []string, topic, group string, observe func(line string))

// checkers returns the checkers by name: franz-go, and the programs whose client libraries make
// kafka installs in the directory KAFKA_JUDGES.
func checkers() map[string]checker {
	all := map[string]checker{"franz-go": franz}
	if dir := os.Getenv("KAFKA_JUDGES"); dir != "" {
		python := filepath.Join(dir, "python", "bin", "python")
		all["java"] = program("java", "-cp", filepath.Join(dir, "java", "*"), "testdata/Judge.java")
		all["kafka-python"] = program(python, "testdata/judge_kafka_python.py")
		all["librdkafka"] = program(python, "testdata/judge_librdkafka.py")
	}
	return all
}

// program returns a checker that runs a command.
func program(name string, args ...string) checker {
	return func(ctx context.Context, t *testing.T, servers []string, topic, group string, observe func(line string)) {
		cmd := exec.CommandContext(ctx, name, append(slices.Clip(args), strings.Join(servers, ","), topic, group)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Errorf("start %s: %v", group, err)
			return
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			observe(lines.Text())
		}
		err = cmd.Wait()
		if ctx.Err() == nil {
			t.Errorf("%s ended: %v", group, err)
		}
		if ctx.Err() == nil || t.Failed() || testing.Verbose() {
			said := stderr.Bytes()
			t.Logf("%s said at last:\n%s", group, said[max(0, len(said)-8000):])
		}
	}
}

// franz is the checker that uses franz-go.
func franz(ctx context.Context, t *testing.T, servers []string, topic, group string, observe func(line string)) {
	client, err := kgo.NewClient(kgo.SeedBrokers(servers...), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.BlockRebalanceOnPoll())
	if err != nil {
		t.Error(err)
		return
	}
	defer client.CloseAllowingRebalance()
	for ctx.Err() == nil {
		within, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		client.PollRecords(within, 20).EachRecord(func(r *kgo.Record) { observe(fmt.Sprintf("record %d %d %s", r.Partition, r.Offset, r.Key)) })
		cancel()
		read := client.UncommittedOffsets()[topic]
		say := func(what string) {
			for partition, next := range read {
				observe(fmt.Sprintf("%s %d %d", what, partition, next.Offset))
			}
		}
		say("committing")
		within, cancel = context.WithTimeout(ctx, 10*time.Second)
		// A failed commit is retried after rejoining the group.
		if client.CommitUncommittedOffsets(within) == nil {
			say("committed")
		}
		cancel()
		client.AllowRebalance()
	}
}

// checkerSet holds the running checkers.
type checkerSet struct {
	verdicts []*verdict
	end      context.CancelFunc
	working  sync.WaitGroup
}

// startCheckers starts all checkers. Each one consumes topic in its own group.
func startCheckers(t *testing.T, servers []string, topic string) *checkerSet {
	ctx, cancel := context.WithCancel(t.Context())
	b := &checkerSet{end: cancel}
	for name, checker := range checkers() {
		v := newVerdict(name)
		b.verdicts = append(b.verdicts, v)
		b.working.Go(func() { checker(ctx, t, servers, topic, name, v.observe) })
	}
	t.Cleanup(b.close)
	return b
}

func (b *checkerSet) close() {
	b.end()
	b.working.Wait()
}

func (b *checkerSet) report(t *testing.T) {
	t.Helper()
	for _, v := range b.verdicts {
		v.report(t)
	}
}
