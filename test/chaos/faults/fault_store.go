package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/chaos/cluster"
	"kalamlog.dev/kalam/test/chaos/load"
	"kalamlog.dev/kalam/test/chaos/network"
)

func storeFaults() []*fault {
	return []*fault{
		{name: "store-errors", nodes: 1, majority: true, inject: breakStore(s3test.Unavailable, s3test.LoseReply, s3test.None)},
		{name: "store-stall", nodes: 1, majority: true, inject: breakStore(s3test.Stall)},
	}
}

// objectStore is an S3 server that starts on first use. It lasts for the run, because later rounds
// keep the tables that are stored in it.
type objectStore struct {
	dir    string
	server *s3test.Server
	proxy  *s3test.Proxy
	bridge *http.Server // serves the proxy to the nodes
}

// open starts the server and defines it as the storage bucket, unless that has been done.
func (o *objectStore) open(ctx context.Context, n *cluster.Node) (err error) {
	if o.server != nil {
		return nil
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", network.HubAddress+":0")
	if err != nil {
		return err
	}
	if o.server, err = s3test.Launch(ctx, o.dir); err != nil {
		return errors.Join(err, listener.Close())
	}
	o.proxy = o.server.NewProxy()
	o.bridge = &http.Server{Handler: o.proxy, ReadHeaderTimeout: time.Minute}
	go func() { _ = o.bridge.Serve(listener) }()
	_, err = n.Client.SQL(ctx, s3test.CreateStorage("bucket", "http://"+listener.Addr().String(), "chaos"))
	return err
}

func (o *objectStore) close() {
	if o.server != nil {
		_ = o.bridge.Close()
		o.proxy.Close()
		o.server.Close()
	}
}

// breakStore moves the tables to the object store, which then applies the faults to its requests in
// turn. The leader is killed while it flushes and compacts them, and uploads the segments of a topic.
func breakStore(faults ...s3test.Fault) func(context.Context, *scene) (func(context.Context) error, error) {
	return func(ctx context.Context, s *scene) (func(context.Context) error, error) {
		leader, err := s.leader(ctx)
		if err == nil {
			err = s.store.open(ctx, leader)
		}
		if err == nil {
			err = s.eachTable(ctx, leader, "ALTER TABLE %s SET (storage = 'bucket')")
		}
		if err == nil {
			err = s.compactTables(ctx)
		}
		var tiered *load.Tiered
		if err == nil {
			tiered, err = s.startTiered(ctx, leader)
		}
		if err != nil {
			return nil, err
		}
		s.markStart()
		var requests atomic.Int64
		s.store.proxy.Choose(func(*http.Request) s3test.Fault { return faults[requests.Add(1)%int64(len(faults))] })
		err = s.eachTable(ctx, leader, "COMPACT TABLE %s")
		wait(ctx, s.hold/2)
		leader.Kill()
		wait(ctx, s.hold/2)
		return func(ctx context.Context) error {
			s.store.proxy.Set(s3test.None)
			if s.note("%d requests reached the broken store", requests.Load()); requests.Load() == 0 {
				return errors.New("the nodes did not use the store")
			}
			return errors.Join(s.start(ctx), s.compactTables(ctx), s.checkTiered(ctx, tiered))
		}, err
	}
}

func (s *scene) startTiered(ctx context.Context, n *cluster.Node) (*load.Tiered, error) {
	if _, err := n.Client.SQL(ctx, s.load.TieredTopic()); err != nil {
		return nil, err
	}
	return s.load.StartTiered(ctx)
}

// checkTiered waits until all records of the topic have left the log, and consumes them.
func (s *scene) checkTiered(ctx context.Context, t *load.Tiered) error {
	sent, err := t.Finish(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*stableTime)
	defer cancel()
	query := "SELECT max(start_offset) FROM system.log_starts JOIN system.tables ON id = table_id WHERE partition = 32768 AND name = '" + t.Topic + "'"
	for start := ""; strings.Trim(start, `"`) != strconv.Itoa(sent); wait(ctx, time.Second) {
		if start, err = latest(ctx, s.Node(1), query); ctx.Err() != nil {
			return fmt.Errorf("the %d records of %s do not leave the log: %w", sent, t.Topic, errors.Join(err, ctx.Err()))
		}
	}
	if err := t.Check(ctx); err != nil {
		s.violation("remote segments have all records", "%s: %v", t.Topic, err)
	}
	s.note("%d records were read from remote segments", sent)
	return nil
}

func (s *scene) eachTable(ctx context.Context, n *cluster.Node, statement string) error {
	for _, table := range load.Tables() {
		if _, err := n.Client.SQL(ctx, fmt.Sprintf(statement, s.namespace+"."+table)); err != nil {
			return err
		}
	}
	return nil
}

// compactTables compacts each table, and repeats a job that a recent fault has failed.
func (s *scene) compactTables(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*stableTime)
	defer cancel()
	for _, table := range load.Tables() {
		for job, state := "", ""; state != `"completed"`; wait(ctx, 200*time.Millisecond) {
			var err error
			if state != `"created"` && state != `"running"` {
				job, err = latest(ctx, s.Node(1), "COMPACT TABLE "+s.namespace+"."+table)
			}
			if err == nil {
				state, err = latest(ctx, s.Node(1), "SELECT max(state) FROM system.jobs WHERE id = '"+strings.Trim(job, `"`)+"'")
			}
			if ctx.Err() != nil {
				return fmt.Errorf("compact %s in job %s: %w", table, job, errors.Join(err, ctx.Err()))
			}
		}
	}
	return nil
}
