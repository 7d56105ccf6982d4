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

// judge consumes topic in a group until ctx ends, and tells hear.
type judge func(ctx context.Context, t *testing.T, servers []string, topic, group string, hear func(line string))

// judges returns the judges by name: franz-go, and the programs whose clients are in the directory
// that KAFKA_JUDGES names, as make kafka fills it.
func judges() map[string]judge {
	all := map[string]judge{"franz-go": franz}
	if dir := os.Getenv("KAFKA_JUDGES"); dir != "" {
		python := filepath.Join(dir, "python", "bin", "python")
		all["java"] = program("java", "-cp", filepath.Join(dir, "java", "*"), "testdata/Judge.java")
		all["kafka-python"] = program(python, "testdata/judge_kafka_python.py")
		all["librdkafka"] = program(python, "testdata/judge_librdkafka.py")
	}
	return all
}

// program is a judge that runs a command.
func program(name string, args ...string) judge {
	return func(ctx context.Context, t *testing.T, servers []string, topic, group string, hear func(line string)) {
		cmd := exec.CommandContext(ctx, name, append(slices.Clip(args), strings.Join(servers, ","), topic, group)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		var complaints bytes.Buffer
		cmd.Stderr = &complaints
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Errorf("start %s: %v", group, err)
			return
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			hear(lines.Text())
		}
		err = cmd.Wait()
		if ctx.Err() == nil {
			t.Errorf("%s ended: %v", group, err)
		}
		if ctx.Err() == nil || t.Failed() || testing.Verbose() {
			said := complaints.Bytes()
			t.Logf("%s said at last:\n%s", group, said[max(0, len(said)-8000):])
		}
	}
}

// franz is the judge of franz-go.
func franz(ctx context.Context, t *testing.T, servers []string, topic, group string, hear func(line string)) {
	client, err := kgo.NewClient(kgo.SeedBrokers(servers...), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.BlockRebalanceOnPoll())
	if err != nil {
		t.Error(err)
		return
	}
	defer client.CloseAllowingRebalance()
	for ctx.Err() == nil {
		within, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		client.PollRecords(within, 20).EachRecord(func(r *kgo.Record) { hear(fmt.Sprintf("record %d %d %s", r.Partition, r.Offset, r.Key)) })
		cancel()
		read := client.UncommittedOffsets()[topic]
		say := func(what string) {
			for partition, next := range read {
				hear(fmt.Sprintf("%s %d %d", what, partition, next.Offset))
			}
		}
		say("committing")
		within, cancel = context.WithTimeout(ctx, 10*time.Second)
		// else it is tried again, in the next membership
		if client.CommitUncommittedOffsets(within) == nil {
			say("committed")
		}
		cancel()
		client.AllowRebalance()
	}
}

// bench is the judges at work.
type bench struct {
	verdicts []*verdict
	end      context.CancelFunc
	working  sync.WaitGroup
}

// convene has every judge consume topic in a group of its own.
func convene(t *testing.T, servers []string, topic string) *bench {
	ctx, cancel := context.WithCancel(t.Context())
	b := &bench{end: cancel}
	for name, judge := range judges() {
		v := newVerdict(name)
		b.verdicts = append(b.verdicts, v)
		b.working.Go(func() { judge(ctx, t, servers, topic, name, v.hear) })
	}
	t.Cleanup(b.close)
	return b
}

func (b *bench) close() {
	b.end()
	b.working.Wait()
}

func (b *bench) report(t *testing.T) {
	t.Helper()
	for _, v := range b.verdicts {
		v.report(t)
	}
}
