package materializer

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// largeRig is a ledger for concurrent writers. Its clock stands still, so rows do not depend on their entries.
type largeRig struct {
	*ledger
	GroupProposer
	w *Writer

	full   bool
	tight  bool          // all free space is reserved after a decision
	fenced chan struct{} // receives for each batch that a fence rejects

	mu      sync.Mutex
	entries [][][]byte
	repeats bool // each batch is applied twice, as after a timeout
}

func newLargeRig(t *testing.T) *largeRig {
	r := &largeRig{ledger: newLedger(t), fenced: make(chan struct{}, 100)}
	r.ok(r.m.features.Activate(feature.Recovery))
	r.w = r.m.Writer(r)
	return r
}

func (r *largeRig) Node() log.NodeID            { return 1 }
func (r *largeRig) LeadsGroup(log.GroupID) bool { return true }
func (r *largeRig) HasRoom(int64) bool          { return !r.full }

func (r *largeRig) ProposeTo(ctx context.Context, _ log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error) {
	if open := r.m.UnfinishedLarge(); r.tight && open.Reserved() > 0 && open[0].Decided != 0 && !o.UsesReserved {
		return log.Receipt{}, log.ErrReserved
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	batch = slices.Clone(batch)
	propose := func() (log.Receipt, error) {
		r.now, r.entries = 1_000_000, append(r.entries, [][]byte{batch})
		return r.Propose(ctx, batch)
	}
	if r.repeats {
		propose()
	}
	receipt, err := propose()
	if receipt.Result[1] == outcome.KindFenced {
		r.fenced <- struct{}{}
	}
	return receipt, err
}

func (r *largeRig) ok(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// try proposes a batch without waiting for fences.
func (r *largeRig) try(ms ...mutation.Mutation) error {
	_, err := decodeReceipt(r.ProposeTo(r.t.Context(), 1, mutation.EncodeBatch(&mutation.Batch{Mutations: ms}), log.ProposeOptions{}))
	return err
}

// contents returns the state without its metadata, and all changes.
func (r *largeRig) contents() (state []string, changes map[log.Partition]string) {
	partition := ""
	for _, line := range dumpState(r.t, r.m) {
		if !strings.Contains(line, " ") {
			partition = line
		}
		if partition != string(statekey.Meta) {
			state = append(state, line)
		}
	}
	changes = map[log.Partition]string{}
	for p, records := range r.all {
		for _, c := range records {
			changes[p] += string(c.Data)
		}
	}
	return state, changes
}

// script is a transaction that can be written as one batch or as a large one.
type script struct {
	*largeRig
	preview            *Preview
	batch, definitions []mutation.Mutation
}

func (r *largeRig) script() *script { return &script{largeRig: r, preview: r.m.NewPreview(1)} }

func (s *script) table(name string) *catalog.Table {
	t, err := s.preview.Catalog().Table("app", name)
	s.ok(err)
	return t
}

// add adds a statement, unless it is refused.
func (s *script) add(ms ...mutation.Mutation) error {
	ms = append(ms, constraint.End{}.Mutation(ms[0].Partition.Table))
	err := s.preview.Add(&mutation.Batch{Mutations: ms})
	if err == nil {
		s.batch = append(s.batch, ms...)
	}
	return err
}

func (s *script) edit() *ddl.Editor { return ddl.Edit(s.preview.Catalog()) }

func (s *script) define(ms []mutation.Mutation, err error) {
	s.t.Helper()
	ms = append(ms, catalog.UseDefinitions())
	s.definitions = append(s.definitions, ms...)
	s.ok(cmp.Or(err, s.add(ms...)))
}

func (s *script) create(name string, kind catalog.TableKind) {
	def := usersTable(2)
	def.Name, def.Kind = name, kind
	if kind == catalog.Events {
		def.Versions[0].Key = []int{0, 2}
	}
	_, ms, err := s.edit().CreateTable(def, 1)
	s.define(ms, err)
}

func (s *script) upsert(table string, id int64, name string, n int64) mutation.Mutation {
	return s.row(s.table(table), mutation.Upsert, big(id), str(name), big(n))
}

func (s *script) event(stream int64) mutation.Mutation {
	return s.row(s.table("events"), mutation.Insert, big(stream), str("event"), big(catalog.NextVersion))
}

// churn adds random statements. Some violate a key, and some cascade.
func (s *script) churn(rng *rand.Rand, table string) {
	for range 40 {
		switch id := rng.Int64N(12); rng.IntN(8) {
		case 0:
			s.add(s.key(s.table(table), mutation.Remove, big(id)))
		case 1:
			s.ok(s.add(s.event(id % 2)))
		default:
			s.add(s.upsert(table, id, strings.Repeat("n", 20*rng.IntN(30)), []int64{id, id / 2}[rng.IntN(2)]))
		}
	}
}

func (s *script) transaction() *large.Transaction {
	tx := &large.Transaction{Header: mutation.Batch{Mutations: s.definitions}, ChunkRows: 5}
	var journal []mutation.Mutation
	for _, c := range s.preview.Changes() {
		id, m := c.Partition.Table, mutation.Mutation{Op: mutation.Upsert, Partition: c.Partition, Key: c.Key, Row: c.New}
		if id < catalog.FirstUserTable {
			continue
		}
		if c.Op == row.Deleted {
			m.Op = mutation.Remove
		}
		journal = append(journal, m)
		if !slices.ContainsFunc(tx.Tables, func(t large.Table) bool { return t.ID == id }) {
			t := large.Table{ID: id, Written: true, Definition: s.m.Catalog().TableByID(id)}
			if t.Definition != nil {
				t.Ends, _ = t.Definition.Ends(s.m.End)
			}
			tx.Tables = append(tx.Tables, t)
		}
	}
	tx.Journal = func(yield func([]mutation.Mutation, error) bool) { yield(journal, nil) }
	return tx
}

// populate creates the tables of the tests, and returns an empty script.
func (r *largeRig) populate(rng *rand.Rand) *script {
	s := r.script()
	s.define(s.edit().CreateNamespace("app", 1).Result())
	s.create("events", catalog.Events)
	for _, name := range []string{"tree", "plain", "doomed"} {
		s.create(name, catalog.Shared)
		s.define(s.edit().CreateIndex(s.table(name), name+"_n", []string{"n"}, 1).Result())
	}
	s.define(s.edit().ReplaceTable(withKeys(s.table("tree")), 1).Result())
	s.churn(rng, "tree")
	s.churn(rng, "plain")
	r.ok(r.try(s.batch...))
	return r.script()
}

// migration mixes rows and definitions. It adds a key that earlier rows have violated.
func (r *largeRig) migration(seed uint64) *script {
	rng := rand.New(rand.NewPCG(seed, 1))
	s := r.populate(rng)
	s.create("fresh", catalog.Shared)
	for _, name := range []string{"tree", "plain", "doomed", "fresh"} {
		s.churn(rng, name)
	}
	s.define(s.edit().DropTable(s.table("doomed"), false).Result())
	for id := range int64(30) {
		s.ok(s.add(s.upsert("plain", id, "name", 29-id)))
	}
	plain := s.table("plain")
	a := ddl.Alter(plain)
	k := a.PutKey(catalog.Key{Name: "added", Parts: []catalog.KeyPart{{Column: plain.Schema().Columns[2].ID}}})
	s.ok(a.AddColumn(row.Column{Name: "more", Type: bigint}))
	s.define(s.edit().ReplaceTable(a.Table(), 1).Result())
	for p := range log.PartitionID(plain.Partitions) {
		s.ok(s.add(constraint.Build{Key: k.ID, Partition: log.Partition{Table: plain.ID, ID: p}, Validate: true}.Mutation()))
	}
	s.ok(s.add(s.patch(s.table("plain"), 3, "n", lit(big(100)))))
	return s
}

func (r *largeRig) commit(tx *large.Transaction) WriteReceipt {
	r.t.Helper()
	receipt, err := r.w.WriteLarge(r.t.Context(), tx)
	r.ok(err)
	return receipt
}
