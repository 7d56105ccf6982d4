package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tmaxmax/go-sse"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// moveTime is how long a reader may take to receive a row, including its move to another node.
const moveTime = time.Minute

// isolateReaders partitions the leader from its peers while readers are connected to it. They must
// receive a row from another node before the partition ends. Unlike the readers of the load, these
// never close a connection themselves.
func isolateReaders(ctx context.Context, s *scene) (func(context.Context) error, error) {
	leader, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	table, nodes := s.namespace+".moved", append([]*cluster.Node{leader}, s.others(leader)...)
	if _, err := leader.Client.SQL(ctx, "CREATE TABLE "+table+" (id TEXT PRIMARY KEY); INSERT INTO "+table+" VALUES ('first')"); err != nil {
		return nil, err
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	readers := []*passiveReader{{name: "SSE"}, {name: "kcat"}, {name: "kcat in a group"}}
	running.Go(func() { readers[0].subscribe(ctx, nodes, table) })
	err = errors.Join(
		readers[1].consume(ctx, &running, leader, "-C", "-t", table),
		readers[2].consume(ctx, &running, leader, "-X", "auto.offset.reset=earliest", "-G", table, table),
	)
	if err != nil {
		return nil, err
	}
	for _, r := range readers {
		if !within(ctx, moveTime, func() bool { return r.first.Load() != nil }) {
			return nil, fmt.Errorf("%s received no row before the fault", r.name)
		}
	}
	s.markStart()
	began := time.Now()
	if err := s.Network.Isolate(leader.Place); err != nil {
		return nil, err
	}
	written := within(ctx, moveTime, func() bool {
		_, err = nodes[1].Client.SQL(ctx, "INSERT INTO "+table+" VALUES ('second') ON CONFLICT DO NOTHING")
		return err == nil
	})
	if !written {
		return nil, err
	}
	for _, r := range readers {
		if within(ctx, moveTime-time.Since(began), func() bool { return r.second.Load() != nil }) {
			s.note("%s moved after %v", r.name, r.second.Load().Sub(began).Round(100*time.Millisecond))
		} else {
			s.violation("readers leave an isolated node", "%s received no row for %v", r.name, moveTime)
		}
	}
	return s.heal, nil
}

// within reports whether done returns true before limit has passed.
func within(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !done() {
		if ctx.Err() != nil {
			return false
		}
		wait(ctx, 100*time.Millisecond)
	}
	return true
}

// passiveReader records when it received the two rows of isolateReaders.
type passiveReader struct {
	name          string
	first, second atomic.Pointer[time.Time]
}

func (r *passiveReader) receive(text string) {
	switch {
	case strings.Contains(text, `"first"`):
		r.first.CompareAndSwap(nil, new(time.Now()))
	case strings.Contains(text, `"second"`):
		r.second.CompareAndSwap(nil, new(time.Now()))
	}
}

// consume starts kcat, which runs until ctx is done.
func (r *passiveReader) consume(ctx context.Context, running *sync.WaitGroup, n *cluster.Node, args ...string) error {
	kcat := exec.CommandContext(ctx, "kcat", append([]string{"-b", n.Kafka, "-u", "-q"}, args...)...)
	out, err := kcat.StdoutPipe()
	if err != nil {
		return err
	}
	if err := kcat.Start(); err != nil {
		return err
	}
	running.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			r.receive(lines.Text())
		}
		_ = kcat.Wait() // an early exit shows as a missing row
	})
	return nil
}

// subscribe follows a table until ctx is done. When a stream ends, it resumes on the next node, as
// a client behind a load balancer does.
func (r *passiveReader) subscribe(ctx context.Context, nodes []*cluster.Node, table string) {
	query := url.Values{"sql": {"SELECT id FROM " + table}}
	for i := 0; ctx.Err() == nil; i++ {
		r.stream(ctx, nodes[i%len(nodes)], query)
		wait(ctx, 100*time.Millisecond)
	}
}

// stream reads from one connection until it fails or ends, and stores its position in query.
func (r *passiveReader) stream(ctx context.Context, n *cluster.Node, query url.Values) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Client.URL+"/v1/subscribe?"+query.Encode(), nil)
	if err != nil {
		return
	}
	res, err := n.Client.HTTP.Do(req)
	if err != nil {
		return
	}
	defer res.Body.Close()
	for e, err := range sse.Read(res.Body, nil) {
		if err != nil {
			return
		}
		if e.LastEventID != "" {
			query.Set("from", e.LastEventID)
		}
		r.receive(e.Data)
	}
}
