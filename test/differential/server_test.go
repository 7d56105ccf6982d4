package differential

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/event"
)

// patience is the timeout for an expected event.
const patience = 2 * time.Minute

// server is Kalam without its network interfaces.
type server struct {
	options string // of its connections
	t       *testing.T
	ctx     context.Context // authenticated as root
	writer  *materializer.Writer
	engine  *query.Engine
	flusher *flusher.Flusher
	live    *subscribe.Registry

	features *feature.State
}

func startServer(t *testing.T) *server {
	t.Helper()
	return startServerAt(t, feature.Latest)
}

// onBothExecutors runs a test with a server that avoids DuckDB, and with one whose connections use
// only DuckDB.
func onBothExecutors(t *testing.T, test func(*testing.T, *server)) {
	t.Run("indexes", func(t *testing.T) {
		t.Parallel()
		test(t, startShortServer(t, 1))
	})
	t.Run("DuckDB", func(t *testing.T) {
		t.Parallel()
		s := startServer(t)
		s.options = "&enable_indexscan=off"
		test(t, s)
	})
}

// startShortServer starts a server that also scans small tables without DuckDB.
func startShortServer(t *testing.T, partitions int) *server {
	t.Helper()
	return startServerAt(t, feature.Latest, func(o *query.Options) { o.SmallTable, o.DefaultPartitions = 100, partitions })
}

func startServerAt(t *testing.T, version feature.Version, adjust ...func(*query.Options)) *server {
	t.Helper()
	s := &server{t: t, ctx: identity.NewContext(t.Context(), identity.Root)}
	dir := t.TempDir()
	features := feature.NewState(feature.Options{})
	s.must(features.Activate(version))
	s.features = features
	state, err := materializer.New(materializer.Options{Features: features, Backend: func(beforeDurable func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: beforeDurable})
	}})
	s.must(err)
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	l, err := log.Open(ctx, log.Options{Dir: dir, Fold: state, Logger: slog.New(slog.DiscardHandler)})
	s.must(err)
	s.writer = state.Writer(l)
	strategies, err := shard.NewRegistry(1)
	s.must(err)
	s.flusher, err = flusher.New(flusher.Options{
		Log: l, State: state, Writer: s.writer, Store: objstore.NewDir(vfs.Default, dir), Strategies: strategies, CheckInterval: -1,
	})
	s.must(err)
	o := query.Options{Log: l, Materializer: state, Writer: s.writer, Jobs: s.flusher, DataDir: dir, Threads: 1, DefaultPartitions: 1}
	for _, f := range adjust {
		f(&o)
	}
	s.engine, err = query.New(o)
	s.must(err)
	s.live = subscribe.New(subscribe.Options{Log: l, Materializer: state})
	t.Cleanup(func() { s.must(errors.Join(s.live.Close(), s.flusher.Close(), s.engine.Close(), l.Close())) })
	return s
}

func (s *server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// table is a Sink that keeps the rows of all results.
type table struct {
	columns []query.Column // from the last result that has columns
	rows    [][]datum.Value
}

func (r *table) Begin(columns []query.Column) error {
	if len(columns) > 0 {
		r.columns = columns
	}
	return nil
}

func (r *table) Row(values []datum.Value) error {
	row := make([]datum.Value, len(values))
	for i, v := range values {
		row[i] = v.Clone()
	}
	r.rows = append(r.rows, row)
	return nil
}

func (*table) End(query.Summary) error { return nil }

func (s *server) run(sql string, params ...datum.Value) (*table, error) {
	out := &table{}
	return out, s.engine.Run(s.ctx, query.Request{SQL: sql, Params: params}, out)
}

// exec runs statements that must succeed.
func (s *server) exec(sql string) *table {
	s.t.Helper()
	out, err := s.run(sql)
	if err != nil {
		s.t.Fatalf("%s: %v", sql, err)
	}
	return out
}

func (s *server) flush(name string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	status, err := s.flusher.Wait(ctx, s.exec("FLUSH TABLE " + name).rows[0][0].String())
	if err != nil || status.State != "completed" {
		s.t.Fatalf("flush %s: %+v, %v", name, status, err)
	}
}

// liveRow is the row of an event, by column.
type liveRow map[string]json.RawMessage

// subscribe starts a live query and returns its initial rows.
func (s *server) subscribe(sql string, params ...datum.Value) (*subscribe.Subscription, []liveRow, error) {
	sub, err := s.live.Subscribe(s.ctx, subscribe.Request{SQL: sql, Params: params, Snapshot: true})
	if err != nil {
		return nil, nil, err
	}
	rows, err := s.rowsBefore(sub, event.Ready)
	if err != nil {
		sub.Close()
	}
	return sub, rows, err
}

// rowsBefore returns the new rows of the events that precede the first event of type last.
func (s *server) rowsBefore(sub *subscribe.Subscription, last event.Type) ([]liveRow, error) {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	var rows []liveRow
	for {
		d, err := sub.Next(ctx)
		if err != nil {
			return rows, err
		}
		for _, e := range d.Events {
			var data struct{ Row, New liveRow }
			s.must(json.Unmarshal(e.Data, &data))
			switch {
			case e.Type == last:
				return rows, nil
			case e.Type == event.Failed:
				return rows, e.Problem
			case data.New != nil:
				rows = append(rows, data.New)
			case data.Row != nil:
				rows = append(rows, data.Row)
			}
		}
	}
}
