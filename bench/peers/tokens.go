package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	tokenInterval  = time.Second / 50 // in each stream
	usersPerStream = 10
	tokenPatience  = 5 * time.Second // for the delivery after the last token is sent
)

// token is a part of an answer that a language model generates.
type token struct {
	Due  int64  `json:"due"` // when it is to be appended, in microseconds since 1970
	Text string `json:"text"`
}

// A relay is a server that passes tokens from a backend to users. Each user has one stream, and
// both have the same number.
type relay interface {
	pid() int
	// follow connects a user and returns when the subscription is active. It calls got with the Due
	// of each token until ctx ends.
	follow(ctx context.Context, user int, got func(due int64)) error
	// producer returns a function that appends to a stream. All producers share one client.
	producer(ctx context.Context, stream int) (func(token) error, error)
	stop()
}

// tokenStreams measures the systems with these names, or all systems, each on a new server.
func (r *run) tokenStreams(ctx context.Context, binary, tools, only string) error {
	streams := max(1, r.rows/5000)
	users := streams * usersPerStream
	nats := filepath.Join(tools, "nats-server")
	fmt.Fprintf(r.log, "  %d streams of %d tokens a second for %s, %d connected users\n", streams, time.Second/tokenInterval, 2*r.each, users)
	fmt.Fprintln(r.log, "  budgets of Kalam's writer: p99 under 50 ms, at most 60 µs of server CPU per token")
	for _, s := range []struct {
		system, what string
		start        func(dir string) (relay, error)
	}{
		{
			"kalam", "Kalam, stream writer: synced before delivery, row policy",
			func(dir string) (relay, error) { return startKalamRelay(ctx, binary, dir, users, false) },
		},
		{
			"kalam", "Kalam, each insert awaited on link.Pipelined: synced before delivery, row policy",
			func(dir string) (relay, error) { return startKalamRelay(ctx, binary, dir, users, true) },
		},
		{
			"nats", "NATS JetStream, PublishAsync: files synced every 2 minutes (the default), no access control",
			func(dir string) (relay, error) { return startNATSRelay(ctx, nats, dir, "2m", users) },
		},
		{
			"nats", "NATS JetStream, PublishAsync: each message synced, no access control",
			func(dir string) (relay, error) { return startNATSRelay(ctx, nats, dir, "always", users) },
		},
		{
			"centrifugo", "Centrifugo, each publication awaited: history in memory, not durable, user-limited channels",
			func(dir string) (relay, error) { return startCentrifugo(ctx, filepath.Join(tools, "centrifugo"), dir) },
		},
	} {
		if only != "" && !slices.Contains(strings.Split(only, ","), s.system) {
			continue
		}
		fmt.Fprintln(r.log, "  "+s.what)
		dir, err := os.MkdirTemp(r.dir, s.system)
		if err != nil {
			return err
		}
		server, err := s.start(dir)
		if err == nil {
			err = r.measureRelay(ctx, server, streams)
			server.stop()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.system, err)
		}
	}
	return nil
}

func (r *run) measureRelay(ctx context.Context, server relay, streams int) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var p playback
	var g errgroup.Group
	g.SetLimit(16)
	for user := range streams * usersPerStream {
		g.Go(func() error { return server.follow(ctx, user, p.receive) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	p.producers = make([]func(token) error, streams)
	for stream := range streams {
		if p.producers[stream], err = server.producer(ctx, stream); err != nil {
			return err
		}
	}
	if _, _, err := p.play(r.each / 8); err != nil { // warms up
		return err
	}
	before, err := processorUsed(server.pid())
	if err != nil {
		return err
	}
	sent, lags, err := p.play(2 * r.each)
	after, unread := processorUsed(server.pid())
	if err = errors.Join(err, unread); err != nil {
		return err
	}
	fmt.Fprintf(r.log, "    %d tokens due, %d sent, %d delivered\n", streams*int(2*r.each)/int(tokenInterval), sent, len(lags))
	if len(lags) == 0 {
		return nil
	}
	slices.Sort(lags)
	fmt.Fprintf(r.log, "    p50 %.1f ms, p99 %.1f ms, server CPU %.0f µs per delivered token\n",
		median(lags), lags[len(lags)*99/100].Seconds()*1e3, (after-before).Seconds()*1e6/float64(len(lags)))
	return nil
}

// playback sends tokens on a fixed schedule and records their latencies. A latency starts when the
// token is due, so it includes the time that a producer has fallen behind.
type playback struct {
	producers []func(token) error

	mu    sync.Mutex // guards began and lags
	began time.Time
	lags  []time.Duration
}

func (p *playback) receive(due int64) {
	at := time.UnixMicro(due)
	lag := time.Since(at)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !at.Before(p.began) {
		p.lags = append(p.lags, lag)
	}
}

func (p *playback) received() []time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lags
}

// play sends tokens for d and waits for their delivery. The streams are evenly staggered. A producer
// that is more than a second late at the end omits its remaining tokens.
func (p *playback) play(d time.Duration) (sent int, lags []time.Duration, _ error) {
	began := time.Now().Truncate(time.Microsecond)
	end := began.Add(d)
	p.mu.Lock()
	p.began, p.lags = began, nil
	p.mu.Unlock()
	var count atomic.Int64
	var g errgroup.Group
	for stream, send := range p.producers {
		g.Go(func() error {
			due := began.Add(tokenInterval * time.Duration(stream) / time.Duration(len(p.producers)))
			for ; due.Before(end) && time.Since(end) < time.Second; due = due.Add(tokenInterval) {
				time.Sleep(time.Until(due))
				if err := send(token{due.UnixMicro(), " token"}); err != nil {
					return err
				}
				count.Add(1)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return 0, nil, err
	}
	sent = int(count.Load())
	for last := time.Now(); len(p.received()) < sent && time.Since(last) < tokenPatience; {
		time.Sleep(5 * time.Millisecond)
	}
	return sent, slices.Clone(p.received()), nil
}

// processorUsed returns the processor time that a process has used.
func processorUsed(pid int) (time.Duration, error) {
	var used unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|2), &used) // the ID that clock_getcpuclockid(3) returns
	return time.Duration(used.Nano()), err
}

// offer sends the outcome of subscribing, unless the channel is full.
func offer(outcome chan<- error, err error) {
	select {
	case outcome <- err:
	default:
	}
}
