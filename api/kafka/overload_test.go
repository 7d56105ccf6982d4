package kafka

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/materializer/catalog"
)

// congestion makes the writes to one table wait for admission until it is cleared.
type congestion struct {
	monitor *admission.Monitor
	cleared atomic.Bool
}

func congest(t *testing.T, k *stack, table string) *congestion {
	c := &congestion{monitor: admission.NewMonitor(k.server.o.Logger, nil)}
	k.stopServer()
	k.writer = k.state.Writer(k.log).WithThrottle(c.monitor, func(t *catalog.Table) admission.Debt {
		if t.Name != strings.TrimPrefix(table, "iot.") || c.cleared.Load() {
			return admission.Debt{}
		}
		return admission.Debt{Cause: admission.Cause{Resource: admission.Flush, Subject: table}, Ratio: 100}
	})
	k.serve(k.addr)
	t.Cleanup(func() { c.cleared.Store(true) })
	return c
}

// await returns when a write has waited for the given time, or if that is 0, when none waits.
func (c *congestion) await(t *testing.T, waited time.Duration) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		if all := c.monitor.Slowdowns(); len(all) == 0 && waited == 0 || len(all) > 0 && all[0].Delay >= waited && (all[0].Waiting > 0) == (waited > 0) {
			return
		}
	}
	t.Fatalf("the slowdowns are %+v", c.monitor.Slowdowns())
}

func produceWithin(topic string, timeout time.Duration, batch []byte) *kmsg.ProduceRequest {
	q := produceTo(topic)
	q.TimeoutMillis, q.Topics[0].Partitions[0].Records = int32(timeout.Milliseconds()), batch
	return q
}

// The batch that follows a late one would otherwise be written before its repetition.
func TestLateBatchIsNeitherWrittenNorOvertaken(t *testing.T) {
	t.Parallel()
	for _, busy := range []string{"busy", "iot.sensors"} {
		k := startStack(t, nil)
		k.mustRun("topic busy 1\ntopic other 1")
		k.sensors(1)
		c, w := congest(t, k, busy), k.dial()
		late, next := produceWithin(busy, time.Second, rowBatch(-1, 0, `{"id":1}`)), produceWithin("other", time.Hour, oneRecord(-1, 0))
		formatter := kmsg.NewRequestFormatter()
		w.send(append(formatter.AppendRequest(nil, late, 1), formatter.AppendRequest(nil, next, 2)...))
		k.dial().expectOffset("other", oneRecord(-1, 0), errcode.None, 0)
		r := receive[*kmsg.ProduceResponse](w, late, 1).Topics[0].Partitions[0]
		if r.ErrorCode != errcode.RequestTimedOut || !strings.Contains(*r.ErrorMessage, "nothing was written") {
			t.Errorf("%s: the late batch gets %d: %s", busy, r.ErrorCode, *r.ErrorMessage)
		}
		if w.answers() {
			if code := receive[*kmsg.ProduceResponse](w, next, 2).Topics[0].Partitions[0].ErrorCode; code != errcode.RequestTimedOut {
				t.Errorf("%s: the next batch gets %d", busy, code)
			}
		}
		w.closed()
		c.cleared.Store(true)
		w = k.dial()
		w.expectOffset(busy, rowBatch(-1, 0, `{"id":1}`), errcode.None, 0)
		w.expectOffset("other", oneRecord(-1, 0), errcode.None, 1)
	}
}

func TestSlowedProducerGetsAThrottleTime(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.mustRun("topic busy 1")
	c, w := congest(t, k, "busy"), k.dial()
	q := produceWithin("busy", time.Hour, oneRecord(-1, 0))
	id := w.request(q)
	c.await(t, 2*slowedFrom)
	c.cleared.Store(true)
	if r := receive[*kmsg.ProduceResponse](w, q, id); r.Topics[0].Partitions[0].ErrorCode != errcode.None || r.ThrottleMillis < 100 {
		t.Errorf("got %+v", r)
	}
}

// A client that has given up sends its records again, unless it wants no acknowledgment.
func TestWaitingRecordsOfAClientThatHasLeft(t *testing.T) {
	t.Parallel()
	for acks, offset := range map[int16]int64{-1: 0, 0: 1} {
		k := startStack(t, nil)
		k.mustRun("topic busy 1")
		c, w := congest(t, k, "busy"), k.dial()
		q := produceWithin("busy", time.Hour, oneRecord(-1, 0))
		q.Acks = acks
		w.request(q)
		c.await(t, slowedFrom)
		w.Close()
		if acks == 0 {
			c.await(t, hangUpGrace+time.Second)
		} else {
			c.await(t, 0)
		}
		c.cleared.Store(true)
		partition := k.server.topics.Current().ByName("busy").Partition(0)
		for int64(k.log.End(partition)) < offset && t.Context().Err() == nil {
			time.Sleep(5 * time.Millisecond)
		}
		k.dial().expectOffset("busy", oneRecord(-1, 0), errcode.None, offset)
	}
}

func TestHangUpIsNoticedBehindUnreadRequests(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports it")
	}
	records := produceWithin("busy", time.Hour, oneRecord(-1, 0))
	for name, behind := range map[string][]kmsg.Request{
		"records":        slices.Repeat([]kmsg.Request{records}, 3*maxProducing),
		"other requests": slices.Repeat([]kmsg.Request{kmsg.NewPtrApiVersionsRequest()}, 3),
		// The end of the connection arrives only if the request fits into the receive buffer.
		"records that wait for memory": {produceWithin("busy", time.Hour, rowBatch(-1, 0, strings.Repeat(" ", 40_000)))},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			memory := admission.NewMemoryBudget(nil, 1<<20)
			k := startStack(t, func(o *Options) { o.Memory = memory })
			k.mustRun("topic busy 1")
			defer must(memory.Reserve(context.Background(), 1<<20))(t)()
			c, w := congest(t, k, "busy"), k.dial()
			exchange[*kmsg.ApiVersionsResponse](w, kmsg.NewPtrApiVersionsRequest())
			w.request(records)
			for _, q := range behind {
				w.request(q)
			}
			c.await(t, slowedFrom)
			w.Close()
			c.await(t, 0)
			c.cleared.Store(true)
			k.dial().expectOffset("busy", oneRecord(-1, 0), errcode.None, 0)
		})
	}
}

func TestRequestsWaitForMemoryAndReturnIt(t *testing.T) {
	t.Parallel()
	memory, drafts := admission.NewMemoryBudget(nil, 1<<20), admission.NewGate(admission.GateOptions{})
	k := startStack(t, func(o *Options) { o.Memory, o.Drafts = memory, drafts })
	k.sensors(1)
	q := produceWithin("iot.sensors", time.Hour, rowBatch(-1, 0, `{"id":1}`+strings.Repeat(" ", 100_000)))
	release := must(memory.Reserve(context.Background(), 1<<20))(t)
	var clients []*wire // records are their first requests
	for range 10 {
		w := k.dial()
		clients = append(clients, w)
		w.request(q)
	}
	k.dial().expectOffset("iot.sensors", rowBatch(-1, 0, `{"id":2}`), errcode.None, 0)
	release()
	for _, w := range clients {
		if r := receive[*kmsg.ProduceResponse](w, q, 1).Topics[0].Partitions[0]; r.ErrorCode != errcode.None || r.BaseOffset == 0 {
			t.Errorf("got %+v", r)
		}
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		if used, _ := memory.Used(); used+drafts.Held() == 0 {
			break
		} else if time.Now().After(deadline) {
			t.Fatalf("%d and %d bytes remain reserved", used, drafts.Held())
		}
	}
}
