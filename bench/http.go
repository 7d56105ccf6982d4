package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
)

// client is the HTTP client of all figures. Each worker has one connection, which stays open.
type client struct {
	base          string
	http          *http.Client
	authorization string // header; empty: none
}

func newClient(base string) *client {
	return &client{base: base, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 128, DisableCompression: true}}}
}

func (c *client) post(path string, body []byte) error {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodPost, c.base+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	return c.do(req)
}

func (c *client) read(path string) error {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, c.base+path, http.NoBody)
	if err != nil {
		return err
	}
	return c.do(req)
}

func (c *client) do(req *http.Request) error {
	res, err := c.send(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", req.URL.Path, res.Status, body)
	}
	return err
}

func (c *client) send(req *http.Request) (*http.Response, error) {
	if c.authorization != "" {
		req.Header.Set("Authorization", c.authorization)
	}
	return c.http.Do(req)
}

// row returns a small row as JSON, with a key that no other worker uses.
func row(worker, i int) []byte {
	return fmt.Appendf(nil, `{"id":%d,"room":"lobby","author":"user-%d","body":"the quick brown fox jumps over the lazy dog"}`, int64(worker)<<40|int64(i), worker)
}

func (b *bench) sql(ctx context.Context, sql string) error {
	_, err := b.server.SQL(ctx, sql)
	return err
}

const messages = ` (id BIGINT PRIMARY KEY, room TEXT NOT NULL, author TEXT, body TEXT)`

// writes measures durable one-row inserts.
func (b *bench) writes(ctx context.Context) error {
	if err := b.sql(ctx, `CREATE SCHEMA bench; CREATE TABLE bench.messages`+messages); err != nil {
		return err
	}
	c := newClient(b.server.URL)
	next := make([]int, 64)
	err := b.clients("durable write", func(w, _ int) error {
		next[w]++
		return c.post("/v1/tables/bench/messages/rows", row(w, next[w]))
	})
	if one, ok := b.figures["empty handler POST, 1 clients, p50 ms"]; ok {
		b.figures["write budget"] = one + 1.2*b.figures["raw Raft proposal, 1 clients, p50 ms"]
	}
	b.ratio("write p50 over (empty + 1.2 x Raft)", "durable write, 1 clients, p50 ms", "write budget", "at most 1")
	b.ratio("write rate over empty handler's, 64", "durable write, 64 clients, 1/s", "empty handler POST, 64 clients, 1/s", "at least 0.65")
	return err
}

// keyReads measures GET of a row by its key.
func (b *bench) keyReads(ctx context.Context) error {
	const rows = 100_000
	if err := b.sql(ctx, `CREATE SCHEMA IF NOT EXISTS bench; CREATE TABLE bench.lookup`+messages); err != nil {
		return err
	}
	c := newClient(b.server.URL)
	for from := 0; from < rows; from += 10_000 {
		var body bytes.Buffer
		for i := range 10_000 {
			body.Write(row(0, from+i))
			body.WriteByte('\n')
		}
		if err := c.post("/v1/tables/bench/lookup/rows", body.Bytes()); err != nil {
			return err
		}
	}
	err := b.clients("key read", func(w, i int) error {
		return c.read("/v1/tables/bench/lookup/rows/" + strconv.Itoa((w*7919+i*104729)%rows))
	})
	b.ratio("key read p50 over empty handler's", "key read, 1 clients, p50 ms", "empty handler GET, 1 clients, p50 ms", "at most 1.15")
	return err
}

// stream runs a query, reads the result in a format and returns its size. It calls each now and
// then while it reads.
func (b *bench) stream(ctx context.Context, query, format string, each func()) (total int64, err error) {
	body, err := json.Marshal(map[string]string{"sql": query})
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, b.server.URL+"/v1/sql", bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Accept", format)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		refusal, _ := io.ReadAll(res.Body)
		return 0, fmt.Errorf("%s: %s", res.Status, refusal)
	}
	for {
		n, err := io.CopyN(io.Discard, res.Body, 4<<20)
		total += n
		each()
		if errors.Is(err, io.EOF) {
			return total, nil
		}
		if err != nil {
			return total, err
		}
	}
}

// residentMiB returns the resident memory of a process.
func residentMiB(pid int) (float64, error) { return statusMiB(pid, "VmRSS") }

// statusMiB returns a memory size from the status of a process.
func statusMiB(pid int, field string) (float64, error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(raw)) {
		if value, ok := strings.CutPrefix(line, field+":"); ok {
			var kib float64
			_, err := fmt.Sscanf(strings.TrimSpace(value), "%f", &kib)
			return kib / 1024, err
		}
	}
	return 0, fmt.Errorf("no %s of process %d", field, pid)
}
