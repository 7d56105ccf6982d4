package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// The live queries for each multiple of the capacity.
const (
	stormQueries = 100 // filters, which lose their connections together
	aggregates   = 30  // of 20,000 groups each, which hold memory
)

// stormPeriod exceeds the time after which the clients' pauses start over, so each storm is a full
// one.
const stormPeriod = 15 * time.Second

// storm holds live queries, and repeatedly cuts their connections as a restarting proxy would.
type storm struct {
	accepted atomic.Int64 // connections, including those that resume

	mu       sync.Mutex
	conns    []net.Conn // since the last cut
	firstErr error
}

// run returns when ctx has ended.
func (s *storm) run(ctx context.Context, c *cluster, factor int, period time.Duration) {
	var all sync.WaitGroup
	for i := range factor * (stormQueries + aggregates) {
		sql, transport := fmt.Sprintf("SELECT * FROM facts WHERE id BETWEEN %d AND %d", 20*i, 20*i+19), &http.Transport{DialContext: s.dial}
		if i >= factor*stormQueries {
			sql = fmt.Sprintf("SELECT k, sum(id + %d) AS total FROM facts WHERE id < 20000 GROUP BY k ORDER BY total DESC LIMIT 10", i)
			transport.DialContext = nil
		}
		all.Go(func() {
			viewer, err := newLinkClient(c.nodes[i%len(c.nodes)], c.tokens[viewerUser], transport)
			if err != nil {
				s.note(err)
				return
			}
			defer viewer.close()
			s.follow(ctx, viewer, sql)
		})
	}
	for pause(ctx, period) {
		s.cut()
	}
	all.Wait()
}

// follow reads a live query, and starts it again if it ends with an error that the client does not
// retry.
func (s *storm) follow(ctx context.Context, viewer linkClient, sql string) {
	for again := true; again; again = pause(ctx, stormPeriod) {
		for message, err := range viewer.Subscribe(ctx, sql).Messages() {
			if err != nil && ctx.Err() == nil {
				s.note(err)
			}
			if message.Event == "subscribed" {
				s.accepted.Add(1)
			}
		}
	}
}

func (s *storm) note(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.firstErr == nil {
		s.firstErr = err
	}
}

func (s *storm) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(s.conns, conn)
	return conn, nil
}

func (s *storm) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		_ = conn.Close() // the client may have closed it
	}
	s.conns = nil
}
