package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// stack is a whole node of one process: log, state and the Kafka server, in a folder that outlives
// a restart.
type stack struct {
	t       testing.TB
	dir     string
	log     *log.Log
	state   *materializer.Materializer
	writer  *materializer.Writer
	server  *Server
	addr    string
	served  chan error
	adjust  func(*Options)
	schemas *schemaregistry.Registry
	ran     statements // by the server
}

// statements are those that the server has run. They change nothing.
type statements struct {
	mu  sync.Mutex
	all []string
}

func (s *statements) run(_ context.Context, sql string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, sql)
	return nil
}

// take returns the statements since the last call.
func (s *statements) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.all
	s.all = nil
	return all
}

// startStack starts a node that the test's end stops.
func startStack(t testing.TB, adjust func(*Options)) *stack {
	t.Helper()
	k := &stack{t: t, dir: t.TempDir(), adjust: adjust}
	address, release, err := port.Reserve() // a restart comes back to it
	must(address, err)(t)
	t.Cleanup(release)
	k.start(address)
	t.Cleanup(k.stop)
	return k
}

func (k *stack) start(address string) {
	k.t.Helper()
	k.state = must(materializer.New(materializer.Options{
		Backend: func(beforeDurable func() error) (storage.Backend, error) {
			return pebble.Open(pebble.Options{Dir: filepath.Join(k.dir, "state"), BeforeDurable: beforeDurable})
		},
		Clock: clock.System{},
	}))(k.t)
	ctx, cancel := context.WithTimeout(k.t.Context(), time.Minute)
	defer cancel()
	k.log = must(log.Open(ctx, log.Options{Dir: filepath.Join(k.dir, "log"), Fold: k.state}))(k.t)
	k.writer = materializer.NewWriter(k.log)
	k.serve(address)
}

func (k *stack) serve(address string) {
	k.t.Helper()
	k.schemas = must(schemaregistry.New(schemaregistry.Options{Log: k.log, Materializer: k.state, Writer: k.writer}))(k.t)
	o := Options{
		Definitions: definitions{k}, Schemas: k.schemas,
		Log: k.log, Materializer: k.state, Writer: k.writer, Cluster: alone{k.log}, Logger: slog.New(slog.NewTextHandler(testLog{k.t}, nil)),
		SQL: k.ran.run,
	}
	if k.adjust != nil {
		k.adjust(&o)
	}
	k.server = must(New(o))(k.t)
	l := must((&net.ListenConfig{}).Listen(k.t.Context(), "tcp", address))(k.t)
	k.addr = l.Addr().String()
	k.served = make(chan error, 1)
	go func() {
		defer close(k.served) // a test that failed after it stopped the server stops it again
		k.served <- k.server.Serve(l)
	}()
}

// alone is the Cluster of one node.
type alone struct{ log *log.Log }

func (alone) Brokers() ([]node.Broker, error) { return nil, nil }

func (a alone) Leader() (node int32, term uint64) {
	l := a.log.Leader()
	return int32(l.Node()), l.Term
}

func (a alone) Replicas(context.Context) ([]node.Replica, error) {
	id, _ := a.Leader()
	return []node.Replica{{Node: id, Votes: true, Applied: int64(a.log.Position().Part(1).Index)}}, nil
}

// testLog writes the server's log into the test's.
type testLog struct{ t testing.TB }

func (w testLog) Write(b []byte) (int, error) {
	w.t.Log(string(b))
	return len(b), nil
}

// stop closes the server, then what lies behind it.
func (k *stack) stop() {
	k.stopServer()
	if err := k.log.Close(); err != nil {
		k.t.Errorf("close log: %v", err)
	}
}

func (k *stack) stopServer() {
	if err := k.server.Close(); err != nil {
		k.t.Errorf("close server: %v", err)
	}
	if err := <-k.served; err != nil {
		k.t.Errorf("serve: %v", err)
	}
}

// restart stops everything and starts it again at the same address.
func (k *stack) restart() {
	k.t.Helper()
	k.stop()
	k.start(k.addr)
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func (k *stack) write(mutations []mutation.Mutation) materializer.WriteReceipt {
	k.t.Helper()
	ctx := identity.NewContext(context.Background(), identity.Root)
	return must(k.writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: mutations}))(k.t)
}

// systemColumn returns a text column of all rows of a system table, in key order.
func (k *stack) systemColumn(id log.TableID, column int) (all []string) {
	k.t.Helper()
	view := must(k.state.View())(k.t)
	defer view.Close()
	for r, err := range view.Scan(view.Catalog().TableByID(id), 0, storage.Range{}) {
		all = append(all, must(r, err)(k.t).Row.Column(column).Str())
	}
	return all
}

// column is one column of a test table.
func column(name string, kind datum.Kind) row.Column {
	return row.Column{Name: name, Type: datum.Type{Kind: kind}}
}

// createTable makes a table whose first key columns are its primary key.
func (k *stack) createTable(namespace, name string, partitions, key int, columns ...row.Column) *catalog.Table {
	k.t.Helper()
	schema := &row.Schema{Version: 1, Columns: columns}
	kind := catalog.Stream
	for i := range key {
		schema.Key = append(schema.Key, i)
		schema.Columns[i].NotNull = true
		kind = catalog.Shared
	}
	return k.createAs(&catalog.Table{
		Namespace: namespace, Name: name, Kind: kind, Partitions: partitions, Versions: []*row.Schema{schema},
	})
}

func (k *stack) createAs(def *catalog.Table) *catalog.Table {
	k.t.Helper()
	now := time.Now().UnixMicro()
	if !k.state.Catalog().HasNamespace(def.Namespace) {
		k.write(must(ddl.Edit(k.state.Catalog()).CreateNamespace(def.Namespace, now).Result())(k.t))
	}
	_, mutations, err := ddl.Edit(k.state.Catalog()).CreateTable(def, now)
	if err != nil {
		k.t.Fatal(err)
	}
	k.write(mutations)
	return must(k.state.Catalog().Table(def.Namespace, def.Name))(k.t)
}

// sensors makes the table that most tests use: id BIGINT PRIMARY KEY, name TEXT, heat DOUBLE.
func (k *stack) sensors(partitions int) *catalog.Table {
	k.t.Helper()
	return k.createTable("iot", "sensors", partitions, 1,
		column("id", datum.BigInt), column("name", datum.Text), column("heat", datum.Double))
}

func (k *stack) drafter(t *catalog.Table) *drafting.Drafter {
	return drafting.NewDrafter(t, identity.Root, time.Now().UnixMicro(), drafting.NewIDs(1))
}

// put upserts rows of a table of sensors' shape, one batch a row, and returns where each change is.
func (k *stack) put(t *catalog.Table, ids ...int64) []log.Partition {
	k.t.Helper()
	var at []log.Partition
	for _, id := range ids {
		at = append(at, k.putRow(t, id, fmt.Sprintf("sensor %d", id)))
	}
	return at
}

func (k *stack) putRow(t *catalog.Table, id int64, name string) log.Partition {
	k.t.Helper()
	values := []datum.Value{datum.IntOf(datum.BigInt, id), datum.TextOf(name), datum.FloatOf(datum.Double, float64(id)/2)}
	m, _, err := k.drafter(t).Put(mutation.Upsert, values, []bool{true, true, true})
	if err != nil {
		k.t.Fatal(err)
	}
	k.write([]mutation.Mutation{m})
	return m.Partition
}

func (k *stack) remove(t *catalog.Table, id int64) {
	k.t.Helper()
	m := must(k.drafter(t).Remove([]datum.Value{datum.IntOf(datum.BigInt, id), {}, {}}, []bool{true, false, false}))(k.t)
	k.write([]mutation.Mutation{m})
}

// putBatch writes n rows of sensors' shape in one batch; their ids begin at first.
func (k *stack) putBatch(t *catalog.Table, first, n int64) {
	k.t.Helper()
	d := k.drafter(t)
	var mutations []mutation.Mutation
	for id := first; id < first+n; id++ {
		values := []datum.Value{datum.IntOf(datum.BigInt, id), datum.TextOf("batch"), datum.FloatOf(datum.Double, 0.5)}
		m, _, err := d.Put(mutation.Upsert, values, []bool{true, true, true})
		if err != nil {
			k.t.Fatal(err)
		}
		mutations = append(mutations, m)
	}
	k.write(mutations)
}

// decodeJSON fails the test if raw is not JSON of T's shape.
func decodeJSON[T any](t testing.TB, raw []byte) T {
	t.Helper()
	var v T
	if err := json.Unmarshal(raw, &v); err != nil {
		t.Fatalf("%q is not the JSON expected: %v", raw, err)
	}
	return v
}

// eventually waits until ok holds, which must be soon.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(time.Minute)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-deadline.C:
			t.Fatalf("waited in vain for %s", what)
		case <-tick.C:
		}
	}
}
