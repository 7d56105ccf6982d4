package materializer

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// ledger is a log in memory around a Materializer: it gives out offsets and indexes, keeps the
// changes and hands them back.
type ledger struct {
	t     testing.TB
	m     *Materializer
	index log.Index
	now   int64
	ends  map[log.Partition]log.Offset
	all   map[log.Partition][]log.Record

	idempotencyLimits mutation.IdempotencyLimits // of writeOnce
	starts            map[log.Partition]log.Start
}

func memoryBackend(fs vfs.FS) func(func() error) (storage.Backend, error) {
	return func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: "state", FS: fs, BeforeDurable: before, MemtableBytes: 1 << 20})
	}
}

// openLedger opens a Materializer over fs that is closed with the test.
func openLedger(t testing.TB, fs vfs.FS) *ledger {
	t.Helper()
	return openLedgerOver(t, memoryBackend(fs))
}

func openLedgerOver(t testing.TB, open backendOpener) *ledger {
	t.Helper()
	m, err := New(Options{Backend: open})
	if err != nil {
		t.Fatal(err)
	}
	cp, err := m.Open(func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return &ledger{
		t: t, m: m, index: cp.Index, now: max(cp.Timestamp, 1_000_000),
		ends: map[log.Partition]log.Offset{}, all: map[log.Partition][]log.Record{}, starts: map[log.Partition]log.Start{},
	}
}

func newLedger(t testing.TB) *ledger { return openLedger(t, vfs.NewMem()) }

// ledgerStep is one step under way.
type ledgerStep struct {
	l    *ledger
	step log.Step
	meta log.EntryMeta
	ends map[log.Partition]log.Offset
	lent [][]byte // payloads whose memory the log uses again
}

func (l *ledger) begin() *ledgerStep {
	return &ledgerStep{l: l, step: l.m.Begin(), ends: map[log.Partition]log.Offset{}}
}

// Append implements log.Appender.
func (s *ledgerStep) Append(p log.Partition, change []byte) log.Offset {
	o, ok := s.l.ends[p]
	if !ok {
		var err error
		if o, err = s.l.m.End(p); err != nil {
			s.l.t.Fatal(err)
		}
	}
	s.l.all[p] = append(s.l.all[p], log.Record{
		Partition: p, Offset: o, Index: s.meta.Index, Timestamp: s.meta.Timestamp, Data: append([]byte(nil), change...),
	})
	s.l.ends[p] = o + 1
	s.ends[p] = o + 1
	return o
}

// AppendBatch implements log.Appender.
func (s *ledgerStep) AppendBatch(p log.Partition, count uint32, batch []byte) log.Offset {
	first := s.Append(p, batch)
	s.l.ends[p], s.ends[p] = first+log.Offset(count), first+log.Offset(count)
	return first
}

// AppendUnpacked implements log.Appender.
func (s *ledgerStep) AppendUnpacked(p log.Partition, b log.BatchAt) log.Offset {
	batches := s.l.all[log.Partition{Table: p.Table, ID: b.Partition}]
	i := slices.IndexFunc(batches, func(r log.Record) bool { return r.Offset == b.Offset })
	changes, err := s.l.m.Unpack(p, batches[i].Data)
	if err != nil || len(changes) != int(b.Count) {
		s.l.t.Fatalf("a batch of %d records has %d: %v", b.Count, len(changes), err)
	}
	first := s.Append(p, changes[0])
	for _, c := range changes[1:] {
		s.Append(p, c)
	}
	return first
}

// DeletePrefix implements log.Appender.
func (s *ledgerStep) DeletePrefix(p log.Partition, start log.Start) { s.l.starts[p] = start }

// entry applies batches as one entry.
func (s *ledgerStep) entry(batches ...[]byte) [][]byte {
	s.l.index++
	s.l.now++
	var results [][]byte
	for i, b := range batches {
		s.meta = log.EntryMeta{Group: 1, Index: s.l.index, Batch: i, Timestamp: s.l.now}
		if s.l.m.Packed(b) != nil {
			b = slices.Clone(b)
			s.lent = append(s.lent, b)
		}
		r, err := s.step.Apply(s.meta, b, s)
		if err != nil {
			s.l.t.Fatalf("apply entry %d: %v", s.l.index, err)
		}
		results = append(results, r)
	}
	return results
}

func (s *ledgerStep) commit() {
	if err := s.step.Commit(log.Checkpoint{Index: s.l.index, Timestamp: s.l.now}, s.ends); err != nil {
		s.l.t.Fatal(err)
	}
	for _, payload := range s.lent {
		clear(payload)
	}
}

// Propose implements Proposer: an entry and a step per batch.
func (l *ledger) Propose(_ context.Context, batch []byte) (log.Receipt, error) {
	s := l.begin()
	results := s.entry(batch)
	s.commit()
	return log.Receipt{Position: log.PositionOf(log.Part{Group: 1, Index: l.index}), Result: results[0]}, nil
}

// write applies mutations as one batch.
func (l *ledger) write(ms ...mutation.Mutation) (WriteReceipt, error) {
	return NewWriter(l).Write(context.Background(), &mutation.Batch{Mutations: ms})
}

func (l *ledger) mustWrite(ms ...mutation.Mutation) WriteReceipt {
	l.t.Helper()
	r, err := l.write(ms...)
	if err != nil {
		l.t.Fatal(err)
	}
	return r
}

// refused expects a write to be refused with code, and returns the refusal.
func (l *ledger) refused(code problem.Code, ms ...mutation.Mutation) *problem.Error {
	l.t.Helper()
	_, err := l.write(ms...)
	p := problem.As(err)
	if p == nil || p.Code != code {
		l.t.Fatalf("got %v, want a refusal with %s", err, code)
	}
	return p
}

// createTable makes a table in namespace "app", which it makes too.
func (l *ledger) createTable(def *catalog.Table) *catalog.Table {
	l.t.Helper()
	if !l.m.Catalog().HasNamespace("app") {
		ms, err := ddl.Edit(l.m.Catalog()).CreateNamespace("app", l.now).Result()
		if err != nil {
			l.t.Fatal(err)
		}
		l.mustWrite(ms...)
	}
	t, ms, err := ddl.Edit(l.m.Catalog()).CreateTable(def, l.now)
	if err != nil {
		l.t.Fatal(err)
	}
	l.mustWrite(ms...)
	t, err = l.m.Catalog().Table(t.Namespace, t.Name)
	if err != nil {
		l.t.Fatal(err)
	}
	return t
}

// changes decodes what the ledger holds of a partition.
func (l *ledger) changes(p log.Partition) []row.Change {
	l.t.Helper()
	var out []row.Change
	for _, r := range l.all[p] {
		c, err := row.DecodeChange(r)
		if err != nil {
			l.t.Fatal(err)
		}
		out = append(out, c)
	}
	return out
}

// Changes implements History.
func (l *ledger) Changes(_ context.Context, t *catalog.Table, p log.PartitionID, until log.Offset) iter.Seq2[row.Change, error] {
	return func(yield func(row.Change, error) bool) {
		for _, r := range l.all[log.Partition{Table: t.ID, ID: p}] {
			if r.Offset >= until {
				return
			}
			if c, err := row.DecodeChange(r); !yield(c, err) || err != nil {
				return
			}
		}
	}
}

func (l *ledger) view() *View {
	l.t.Helper()
	v, err := l.m.View()
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = v.Close() })
	return v
}

// rows prints a table's rows, a line each in partition and key order.
func (l *ledger) rows(t *catalog.Table) []string {
	l.t.Helper()
	v := l.view()
	defer v.Close()
	var out []string
	for p := range t.Partitions {
		for row, err := range v.Scan(t, log.PartitionID(p), storage.Range{}) {
			if err != nil {
				l.t.Fatal(err)
			}
			out = append(out, fmt.Sprint(row.Row.Values(), "@", row.Version))
		}
	}
	return out
}

// verify expects Verify to find nothing.
func (l *ledger) verify() int64 {
	l.t.Helper()
	v := l.view()
	defer v.Close()
	rows, diffs, err := Verify(context.Background(), v, l, nil)
	if err != nil || len(diffs) > 0 {
		l.t.Fatalf("verify: %v %v", diffs, err)
	}
	return rows
}

// Shorthands for definitions and values.

var (
	bigint = datum.Type{Kind: datum.BigInt}
	text   = datum.Type{Kind: datum.Text}
)

func usersTable(partitions int) *catalog.Table {
	return &catalog.Table{Namespace: "app", Name: "users", Partitions: partitions, Versions: []*row.Schema{{
		Version: 1, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: bigint}, {Name: "name", Type: text}, {Name: "n", Type: bigint, NotNull: true}},
	}}}
}

func big(i int64) datum.Value     { return datum.IntOf(datum.BigInt, i) }
func str(s string) datum.Value    { return datum.TextOf(s) }
func column(n string) expr.Node   { return expr.Column{Name: n} }
func lit(v datum.Value) expr.Node { return expr.Literal{Value: v} }
func op(o string, l, r expr.Node) expr.Node {
	return expr.Binary{Op: o, L: l, R: r}
}

func (l *ledger) row(t *catalog.Table, o mutation.Op, values ...datum.Value) mutation.Mutation {
	l.t.Helper()
	m, err := t.RowMutation(o, values)
	if err != nil {
		l.t.Fatal(err)
	}
	return m
}

func (l *ledger) key(t *catalog.Table, o mutation.Op, key ...datum.Value) mutation.Mutation {
	l.t.Helper()
	m, err := t.KeyMutation(o, key)
	if err != nil {
		l.t.Fatal(err)
	}
	return m
}

func (l *ledger) patch(t *catalog.Table, id int64, columnName string, to expr.Node) mutation.Mutation {
	l.t.Helper()
	m := l.key(t, mutation.Patch, big(id))
	c, ok := t.Schema().Column(columnName)
	if !ok {
		l.t.Fatalf("no column %s", columnName)
	}
	m.Set = []mutation.Assignment{{Column: c, Expr: to}}
	return m
}

func (*ledger) Removed(*catalog.Table, log.PartitionID) (func(log.Offset) bool, error) {
	return func(log.Offset) bool { return false }, nil
}
