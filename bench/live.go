package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/test/process"
)

const (
	openStreams    = 10_000
	openWrites     = 200 // while the streams are open
	fanoutStreams  = 1_000
	storedQueries  = 1_000
	everything     = "SELECT * FROM bench.live"
	liveTable      = `CREATE SCHEMA IF NOT EXISTS bench; CREATE TABLE IF NOT EXISTS bench.live` + messages
	liveRowsPath   = "/v1/tables/bench/live/rows"
	liveBulkRows   = 1_000
	stoppedBody    = 1_000 // size of the rows that a stopped reader does not read
	stoppedWriters = 8
)

// liveRow returns a row for the live measurements.
func liveRow(id int, body string) []byte {
	return fmt.Appendf(nil, `{"id":%d,"room":"lobby","author":"user-%d","body":"%s%c"}`, id, id%100, body, tracer)
}

// liveBench measures live queries.
type liveBench struct{ *bench }

// freshLive starts a server with the table for the live measurements.
func (b liveBench) freshLive(ctx context.Context) (*process.Server, error) {
	// A Kafka listener would reserve file descriptors that the live queries need.
	s, err := b.freshWith(ctx, process.Options{Env: whenTold, Args: []string{"--kafka="}})
	if err != nil {
		return nil, err
	}
	if _, err := s.SQL(ctx, liveTable); err != nil {
		s.Kill()
		return nil, err
	}
	return s, nil
}

// liveOpen measures the memory of idle live queries, and checks that each gets every change once.
func (b liveBench) liveOpen(ctx context.Context) error {
	s, err := b.freshLive(ctx)
	if err != nil {
		return err
	}
	defer s.Kill()
	time.Sleep(quiet)
	before, err := residentMiB(s.PID())
	if err != nil {
		return err
	}
	began := time.Now()
	f, err := b.followMany(ctx, s.URL, openStreams, everything)
	if err != nil {
		return err
	}
	defer f.stop()
	opened := time.Since(began)
	time.Sleep(quiet)
	after, err := residentMiB(s.PID())
	if err != nil {
		return err
	}
	each := (after - before) * 1024 / openStreams
	b.report("open live query, KiB of server memory", each, "%.1f   (budget: under 20)   %d opened in %.1f s, %.0f MiB before, %.0f after",
		each, openStreams, opened.Seconds(), before, after)
	c := newClient(s.URL)
	for id := range openWrites {
		if err := c.post(liveRowsPath, liveRow(id, "hello")); err != nil {
			return err
		}
	}
	most, err := f.expect(openWrites)
	if err != nil {
		return err
	}
	b.report("changes missed or told twice", float64(most-openWrites), "%d of %d to each of %d", most-openWrites, openWrites, openStreams)
	return nil
}

// liveFanout measures how many events per second the server sends to many subscribers of the same
// query, for rows that are written one by one and many at a time.
func (b liveBench) liveFanout(ctx context.Context) error {
	s, err := b.freshLive(ctx)
	if err != nil {
		return err
	}
	defer s.Kill()
	f, err := b.followMany(ctx, s.URL, fanoutStreams, everything)
	if err != nil {
		return err
	}
	defer f.stop()
	c := newClient(s.URL)
	var rows atomic.Int64
	body := func(n int) []byte {
		var lines bytes.Buffer
		for id := int(rows.Add(int64(n))) - n; n > 0; id, n = id+1, n-1 {
			lines.Write(liveRow(id, "the quick brown fox jumps over the lazy dog"))
			lines.WriteByte('\n')
		}
		return lines.Bytes()
	}
	for _, m := range []struct{ clients, size int }{{1, 1}, {64, 1}, {1, liveBulkRows}} {
		var used [2]float64 // seconds of processor time: server, reading process
		for i, pid := range []int{s.PID(), f.cmd.Process.Pid} {
			if used[i], err = processorSeconds(pid); err != nil {
				return err
			}
		}
		before, began := rows.Load(), time.Now()
		if _, err := closedLoop(ctx, m.clients, b.each/2, func(int, int) error { return c.post(liveRowsPath, body(m.size)) }); err != nil {
			return err
		}
		if _, err := f.expect(int(rows.Load())); err != nil {
			return err
		}
		took := time.Since(began).Seconds()
		for i, pid := range []int{s.PID(), f.cmd.Process.Pid} {
			now, err := processorSeconds(pid)
			if err != nil {
				return err
			}
			used[i] = now - used[i]
		}
		rate := float64(rows.Load()-before) * fanoutStreams / took
		b.report(fmt.Sprintf("deliveries/s to %d, %d clients x %d rows", fanoutStreams, m.clients, m.size), rate, "%.0f   (budget: 500000)   cores taken: server %.2f, client %.2f",
			rate, used[0]/took, used[1]/took)
	}
	return nil
}

// liveStopped measures how a subscriber that reads nothing affects writes and the memory of the
// server.
func (b liveBench) liveStopped(ctx context.Context) error {
	s, err := b.freshLive(ctx)
	if err != nil {
		return err
	}
	defer s.Kill()
	c := newClient(s.URL)
	text := strings.Repeat("x", stoppedBody)
	next := make([]int, stoppedWriters)
	load := func(what string) error {
		t, err := closedLoop(ctx, stoppedWriters, b.each, func(w, _ int) error {
			next[w]++
			return c.post(liveRowsPath, liveRow(w<<32+next[w], text))
		})
		if err != nil {
			return err
		}
		memory, err := residentMiB(s.PID())
		b.report("write p50 ms, "+what, t.at(.5), "%.3f   p99 %.3f, %.0f/s, server %.0f MiB", t.at(.5), t.at(.99), t.rate(), memory)
		return err
	}
	if err := load("nobody subscribed"); err != nil {
		return err
	}
	if err := load("the same again"); err != nil {
		return err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(s.URL, "http://"))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "GET /v1/subscribe?snapshot=false&sql="+url.QueryEscape(everything)+" HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		return err
	}
	return load("a stopped reader")
}

// liveStored measures how long it takes to resume stored live queries after a crash.
func (b liveBench) liveStored(ctx context.Context) error {
	dir := filepath.Join(b.dir, "stored")
	start := func() (*process.Server, error) {
		ctx, cancel := context.WithTimeout(ctx, startLimit)
		defer cancel()
		return process.Start(ctx, process.Options{Binary: b.binary, Data: dir, Env: whenTold})
	}
	s, err := start()
	if err != nil {
		return err
	}
	defer func() { s.Kill() }()
	if _, err := s.SQL(ctx, liveTable); err != nil {
		return err
	}
	poll := func(body func(i int) any) error {
		c := newClient(s.URL)
		var g errgroup.Group
		g.SetLimit(bulkWriters)
		for i := range storedQueries {
			g.Go(func() error {
				raw, err := json.Marshal(body(i))
				if err != nil {
					return err
				}
				return c.post("/v1/subscribe", raw)
			})
		}
		return g.Wait()
	}
	err = poll(func(i int) any {
		return map[string]any{"name": fmt.Sprint("q", i), "sql": fmt.Sprintf("SELECT id FROM bench.live WHERE id > %d", i), "snapshot": false, "poll": 0}
	})
	if err != nil {
		return err
	}
	s.Kill()
	again, err := start()
	if err != nil {
		return err
	}
	s = again
	began := time.Now()
	err = poll(func(i int) any { return map[string]any{"name": fmt.Sprint("q", i), "poll": 0} })
	took := float64(time.Since(began)) / float64(time.Millisecond)
	b.report(fmt.Sprintf("%d stored queries resumed, ms", storedQueries), took, "%.0f, by a request each", took)
	return err
}
