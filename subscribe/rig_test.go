package subscribe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/subscribe/event"
)

// rig is a log, its state and a registry in a folder that survives a restart.
type rig struct {
	t        testing.TB
	dir      string
	options  Options
	storing  bool // live queries are stored
	others   int  // number of Raft groups after the first
	metrics  *prometheus.Registry
	log      *log.Log
	state    *materializer.Materializer
	writer   *materializer.Writer
	registry *Registry
}

func newRig(t testing.TB, o Options) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir(), options: o}
	r.start()
	t.Cleanup(r.stop)
	r.addUsers()
	return r
}

// newStoringRig is a rig whose live queries are stored.
func newStoringRig(t testing.TB, o Options) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir(), options: o, storing: true}
	r.start()
	t.Cleanup(r.stop)
	r.addUsers()
	return r
}

// addUsers creates the users that tests subscribe as.
func (r *rig) addUsers() {
	r.t.Helper()
	r.grant(rights.Everybody, catalog.DefaultNamespace, identity.Subscribe)
	for _, user := range []string{"ann", "bob", "eve"} {
		r.setRole(rights.Role{Name: user, CanLogin: true})
	}
}

func (r *rig) start() {
	r.t.Helper()
	var backends []materializer.Opener
	for i := range 1 + r.others {
		dir := filepath.Join(r.dir, "state"+strconv.Itoa(i))
		backends = append(backends, func(beforeDurable func() error) (storage.Backend, error) {
			return pebble.Open(pebble.Options{Dir: dir, BeforeDurable: beforeDurable})
		})
	}
	state, err := materializer.New(materializer.Options{Backend: backends[0], Others: backends[1:]})
	if err != nil {
		r.t.Fatal(err)
	}
	l, err := log.Open(testContext(r.t), log.Options{Dir: r.dir, Fold: state, Others: state.Others(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		r.t.Fatal(err)
	}
	r.metrics = prometheus.NewRegistry()
	o := r.options
	o.Log, o.Materializer, o.Registerer = l, state, r.metrics
	r.log, r.state, r.writer = l, state, materializer.NewWriter(l)
	if r.others > 0 {
		r.writer = state.Writer(l).WithFences(policy.FenceOptions(state, l))
	}
	if r.storing {
		o.Writer = r.writer
	}
	r.registry = New(o)
}

func (r *rig) stop() {
	r.t.Helper()
	if err := errors.Join(r.registry.Close(), r.log.Close()); err != nil {
		r.t.Errorf("stop: %v", err)
	}
}

func (r *rig) restart() {
	r.t.Helper()
	r.stop()
	r.start()
}

// testContext ends before the test binary would be killed.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(identity.NewContext(context.Background(), identity.Root), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func as(ctx context.Context, name string) context.Context {
	return identity.NewContext(ctx, identity.Caller{Name: name})
}

// create makes a table of columns written as "name TYPE"; the first keys of them are the primary
// key.
func (r *rig) create(name string, kind catalog.TableKind, partitions, keys int, columns ...string) *catalog.Table {
	r.t.Helper()
	s := &row.Schema{Version: 1}
	if kind == catalog.User {
		s.Columns = append(s.Columns, row.Column{Name: catalog.UserColumn, Type: datum.Type{Kind: datum.Text}, NotNull: true, Hidden: true})
		keys++
	}
	for _, c := range columns {
		s.Columns = append(s.Columns, column(r.t, c))
	}
	for i := range keys {
		s.Key = append(s.Key, i)
		s.Columns[i].NotNull = true
	}
	def := &catalog.Table{Namespace: "default", Name: name, Kind: kind, Partitions: partitions, Versions: []*row.Schema{s}}
	t, mutations, err := ddl.Edit(r.state.Catalog()).CreateTable(def, clock.Micros(clock.System{}))
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(mutations...)
	return t
}

func column(t testing.TB, text string) row.Column {
	t.Helper()
	var name, typ string
	if _, err := fmt.Sscan(text, &name, &typ); err != nil {
		t.Fatal(err)
	}
	parsed, err := datum.ParseType(typ)
	if err != nil {
		t.Fatal(err)
	}
	return row.Column{Name: name, Type: parsed}
}

// grant gives a role rights on a schema; 0 takes them away.
func (r *rig) grant(role, schema string, a identity.Access) {
	r.t.Helper()
	row, err := (&rights.Grant{Role: role, Schema: schema, Access: a, By: rights.Root}).Row()
	if err != nil {
		r.t.Fatal(err)
	}
	r.set(catalog.SystemGrants, row)
}

// set writes a row of a system table.
func (r *rig) set(table log.TableID, row []datum.Value) {
	r.t.Helper()
	m, err := r.state.Catalog().TableByID(table).RowMutation(mutation.Upsert, row)
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(m)
}

// write proposes mutations as one batch.
func (r *rig) write(mutations ...mutation.Mutation) materializer.WriteReceipt {
	r.t.Helper()
	receipt, err := r.writer.Write(testContext(r.t), &mutation.Batch{Caller: "root", Mutations: mutations})
	if err != nil {
		r.t.Fatalf("write: %v", err)
	}
	return receipt
}

// put is an upsert of a row given as Go values; nil is NULL.
func (r *rig) put(t *catalog.Table, values ...any) mutation.Mutation {
	r.t.Helper()
	op := mutation.Upsert
	if t.Kind == catalog.Stream {
		op = mutation.Insert
	}
	m, err := t.RowMutation(op, r.values(t, values))
	if err != nil {
		r.t.Fatal(err)
	}
	return m
}

// remove is a delete by key.
func (r *rig) remove(t *catalog.Table, key ...any) mutation.Mutation {
	r.t.Helper()
	m, err := t.KeyMutation(mutation.Remove, r.values(t, key))
	if err != nil {
		r.t.Fatal(err)
	}
	m.Miss = mutation.Skip
	return m
}

func (r *rig) values(t *catalog.Table, values []any) []datum.Value {
	r.t.Helper()
	out := make([]datum.Value, len(values))
	for i, v := range values {
		raw, err := json.Marshal(v)
		if err != nil {
			r.t.Fatal(err)
		}
		if out[i], err = datum.FromJSON(raw, t.Schema().Columns[i].Type); err != nil {
			r.t.Fatal(err)
		}
	}
	return out
}

// partitionOf returns the partition of a key, as an event shows it.
func (r *rig) partitionOf(t *catalog.Table, key ...any) string {
	r.t.Helper()
	p, err := t.PartitionOf(r.values(t, key))
	if err != nil {
		r.t.Fatal(err)
	}
	return strconv.Itoa(int(p))
}

func (r *rig) subscribe(ctx context.Context, q Request) *Subscription {
	r.t.Helper()
	s, err := r.registry.Subscribe(ctx, q)
	if err != nil {
		r.t.Fatalf("subscribe %q: %v", q.SQL, err)
	}
	r.t.Cleanup(s.Close)
	return s
}

// received is an event that stays valid after the next call of Next.
type received struct {
	Type   event.Type
	Cursor log.Position
	Data   string
}

func copyEvents(d *event.Delivery) []received {
	if d == nil {
		return nil
	}
	var out []received
	for _, e := range d.Events {
		out = append(out, received{e.Type, e.Cursor, string(e.Data)})
	}
	return out
}

// until collects events up to the delivery in which stop returns true for one.
func until(t testing.TB, s *Subscription, stop func(received) bool) []received {
	t.Helper()
	var all []received
	for {
		d, err := s.Next(testContext(t))
		if err != nil {
			t.Fatalf("next after %v: %v", all, err)
		}
		batch := copyEvents(d)
		all = append(all, batch...)
		if slices.ContainsFunc(batch, stop) {
			return all
		}
	}
}

func isReady(e received) bool { return e.Type == event.Ready }
