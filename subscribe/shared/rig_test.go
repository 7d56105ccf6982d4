package shared

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/watch"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// rig is a log and its state.
type rig struct {
	t       testing.TB
	log     *log.Log
	state   *materializer.Materializer
	queries compiled.Cache
	results *Results
}

func newRig(t testing.TB) *rig {
	dir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	r := &rig{t: t}
	var err error
	r.state, err = materializer.New(materializer.Options{Backend: func(beforeDurable func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: beforeDurable})
	}})
	r.must(err)
	r.log, err = log.Open(t.Context(), log.Options{Dir: dir, Fold: r.state, Logger: logger})
	r.must(err)
	t.Cleanup(func() { r.must(r.log.Close()) })
	l := &changelog.Log{Log: r.log}
	watches := watch.NewHub(l)
	t.Cleanup(watches.Wait)
	r.results = New(Options{
		Log: l, Materializer: r.state, Logger: logger, Watches: watches, BufferBytes: 1 << 20, ResultBytes: 16 << 20, Progress: func() time.Duration { return time.Hour },
		Scanner: &scan.Scanner{Log: l, Materializer: r.state, RowsRead: prometheus.NewCounter(prometheus.CounterOpts{Name: "rows"})},
	})
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// create creates a table of columns written as "name TYPE". The first one is the primary key.
func (r *rig) create(name string, partitions int, columns ...string) *catalog.Table {
	s := &row.Schema{Version: 1, Key: []int{0}}
	for i, c := range columns {
		name, text, _ := strings.Cut(c, " ")
		typ, err := datum.ParseType(text)
		r.must(err)
		s.Columns = append(s.Columns, row.Column{Name: name, Type: typ, NotNull: i == 0})
	}
	t, mutations, err := ddl.Edit(r.state.Catalog()).CreateTable(&catalog.Table{Namespace: "default", Name: name, Kind: catalog.Shared, Partitions: partitions, Versions: []*row.Schema{s}}, 1)
	r.must(err)
	r.write(mutations...)
	return t
}

func (r *rig) write(mutations ...mutation.Mutation) materializer.WriteReceipt {
	receipt, err := materializer.NewWriter(r.log).Write(r.t.Context(), &mutation.Batch{Caller: "root", Mutations: mutations})
	r.must(err)
	return receipt
}

func (r *rig) put(t *catalog.Table, values ...any) mutation.Mutation {
	fields := make([]datum.Value, len(values))
	for i, v := range values {
		var err error
		fields[i], err = datum.CastValue(datum.TextOf(fmt.Sprint(v)), t.Schema().Columns[i].Type)
		r.must(err)
	}
	m, err := t.RowMutation(mutation.Upsert, fields)
	r.must(err)
	return m
}

func (r *rig) compile(t *catalog.Table, sql string, params ...datum.Value) *compiled.Query {
	statement, err := r.queries.Parse(sql)
	r.must(err)
	statement.Params = params
	q, err := statement.Compile(t, compiled.Visibility{}, compiled.Caller{})
	r.must(err)
	return q
}

func (r *rig) remove(t *catalog.Table, id int) mutation.Mutation {
	m, err := t.KeyMutation(mutation.Remove, []datum.Value{datum.IntOf(datum.BigInt, int64(id))})
	r.must(err)
	return m
}

// unrestricted is the guard of a subscriber that may always see all rows.
type unrestricted struct{}

func (unrestricted) IsStale() bool        { return false }
func (unrestricted) IsOutdated() bool     { return false }
func (unrestricted) ReadBy() log.Position { return log.Position{} }

func (r *rig) open(q *compiled.Query, from *log.Position, snapshot bool) *Reader {
	reader, err := r.results.Open(q, from, Subscriber{
		Client: r.t.Context(), Out: &event.Buffer{Pool: &event.Pool{BufferBytes: 1 << 20}}, Guard: unrestricted{}, Snapshot: snapshot,
		Sent: func() log.Position { return log.Position{} },
	})
	r.t.Cleanup(reader.Close)
	r.must(err)
	return reader
}

// expectResult checks the events before the next position.
func expectResult(t *testing.T, r *Reader, want ...string) {
	t.Helper()
	defer r.sub.Out.Release()
	if err := r.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range r.sub.Out.Batch().Finish().Events {
		if !e.MovesCursor() {
			got = append(got, fmt.Sprintf("%s %s", e.Type, e.Data))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
