package materializer

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/indexing"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// indexHistory adds the life of three indexes to a history of the tables app.users and app.other:
// one that is built while rows change, one that is dropped, and one whose table is.
type indexHistory struct {
	*ledger
	ddl func([]mutation.Mutation, error)
	add func(key string, ms ...mutation.Mutation)
}

func (h indexHistory) create(table, name string, columns ...string) {
	t, err := h.m.Catalog().Table("app", table)
	if err != nil {
		h.t.Fatal(err)
	}
	h.ddl(ddl.Edit(h.m.Catalog()).CreateIndex(t, name, columns, 1).Result())
}

// fill adds the rows with ids from from to before to, -1: no end.
func (h indexHistory) fill(table, name string, p log.PartitionID, from, to int64) {
	t, ix := h.m.Catalog().Index("app", name)
	if ix == nil { // dropped: a late range
		t, _ = h.m.Catalog().Table("app", table)
		ix = &catalog.Index{ID: 2}
	}
	r := indexing.Range{Index: ix.ID, Partition: log.Partition{Table: t.ID, ID: p}, Rows: from, From: idKey(from)}
	if to >= 0 {
		r.To = idKey(to)
	}
	h.add("", r.Mutation())
}

func idKey(id int64) []byte {
	key, _ := row.EncodeKey(nil, []datum.Value{big(id)})
	return key
}

// at does what belongs behind the rows of number i.
func (h indexHistory) at(i int) {
	switch i {
	case 25:
		h.create("users", "by_name", "name", "n")
	case 27:
		h.fill("users", "by_name", 0, 0, 20)
	case 31:
		h.fill("users", "by_name", 1, 0, 10)
	case 32:
		h.create("users", "gone", "n")
		h.fill("users", "gone", 0, 0, -1)
	case 33:
		h.fill("users", "by_name", 0, 20, -1)
	case 37:
		h.fill("users", "by_name", 1, 10, -1)
		t, ix := h.m.Catalog().Index("app", "by_name")
		h.ddl(ddl.Edit(h.m.Catalog()).IndexBuilt(t, ix, 1).Result())
	case 50:
		h.create("other", "of_other", "n")
		h.fill("other", "of_other", 1, 0, 30)
	case 90:
		t, ix := h.m.Catalog().Index("app", "gone")
		h.ddl(ddl.Edit(h.m.Catalog()).DropIndex(t, ix, 1).Result())
		h.fill("users", "gone", 1, 0, -1)
	}
}

// indexRig is a table with indexes of a random history.
type indexRig struct {
	*ledger
	rng *rand.Rand
}

func (r *indexRig) table() *catalog.Table {
	t, err := r.m.Catalog().Table("app", "notes")
	if err != nil {
		r.t.Fatal(err)
	}
	return t
}

// text is NULL, short, long or nearly as long as another.
func (r *indexRig) text() datum.Value {
	switch r.rng.IntN(8) {
	case 0:
		return datum.Value{}
	case 1:
		return str(strings.Repeat("long", 300) + strconv.Itoa(r.rng.IntN(3)))
	case 2:
		return str("a\x00" + strconv.Itoa(r.rng.IntN(3)))
	}
	return str(strconv.Itoa(r.rng.IntN(10)))
}

func (r *indexRig) key() datum.Value {
	if r.rng.IntN(10) == 0 {
		return str(strings.Repeat("k", catalog.MaxIndexedKey+r.rng.IntN(3)))
	}
	return str(strconv.Itoa(r.rng.IntN(40)))
}

func (r *indexRig) change() {
	var ms []mutation.Mutation
	for range 1 + r.rng.IntN(4) {
		if r.rng.IntN(4) == 0 {
			m := r.ledger.key(r.table(), mutation.Remove, r.key())
			m.Miss = mutation.Skip
			ms = append(ms, m)
			continue
		}
		ms = append(ms, r.row(r.table(), mutation.Upsert, r.key(), r.text(), big(r.rng.Int64N(5)-2)))
	}
	r.mustWrite(ms...)
}

// build adds all rows in ranges of a few, with changes between them.
func (r *indexRig) build(name string) {
	for p := range r.table().Partitions {
		for done := false; !done; {
			t := r.table()
			ix := t.Index(name)
			v := r.view()
			progress, err := v.IndexProgress(t, ix, log.PartitionID(p))
			if err != nil {
				r.t.Fatal(err)
			}
			task := indexing.Range{Index: ix.ID, Partition: log.Partition{Table: t.ID, ID: log.PartitionID(p)}, From: progress.Next}
			left := 1 + r.rng.IntN(5)
			for e, err := range v.Keys(t, log.PartitionID(p), progress.Next) {
				if err != nil {
					r.t.Fatal(err)
				}
				if left--; left < 0 {
					task.To = bytes.Clone(e.Key)
					break
				}
			}
			done = task.To == nil
			_ = v.Close()
			r.change()
			r.mustWrite(task.Mutation())
			r.change()
		}
	}
	ms, err := ddl.Edit(r.m.Catalog()).IndexBuilt(r.table(), r.table().Index(name), 1).Result()
	if err != nil {
		r.t.Fatal(err)
	}
	r.mustWrite(ms...)
}

// check reads every row through every index, in its order.
func (r *indexRig) check() {
	r.verify()
	v, t := r.view(), r.table()
	defer v.Close()
	for _, ix := range t.Indexes {
		for p := range t.Partitions {
			var have, want []string
			var last *IndexedRow
			for row, err := range v.ScanIndex(t, ix, log.PartitionID(p), storage.Range{}, false) {
				if err != nil {
					r.t.Fatal(err)
				}
				if last != nil && !last.Cut && !row.Cut && r.compare(ix, last, &row) > 0 {
					r.t.Fatalf("index %s: %v before %v", ix.Name, last.Row.Values(), row.Row.Values())
				}
				last = &row
				have = append(have, fmt.Sprint(row.Row.Values(), row.Version))
			}
			for row, err := range v.Scan(t, log.PartitionID(p), storage.Range{}) {
				if err != nil {
					r.t.Fatal(err)
				}
				want = append(want, fmt.Sprint(row.Row.Values(), row.Version))
			}
			slices.Sort(have)
			slices.Sort(want)
			if !slices.Equal(have, want) {
				r.t.Fatalf("index %s has %d rows, the table %d", ix.Name, len(have), len(want))
			}
		}
	}
}

func (r *indexRig) compare(ix *catalog.Index, a, b *IndexedRow) int {
	for _, place := range r.table().IndexedColumns(ix) {
		if c := datum.Compare(a.Row.Column(place), b.Row.Column(place)); c != 0 {
			return c
		}
	}
	return bytes.Compare(a.Key, b.Key)
}

// TestIndexes creates, builds and drops indexes while rows change. Each must have every row, in
// order.
func TestIndexes(t *testing.T) {
	r := &indexRig{ledger: newLedger(t), rng: seed.Rand(t)}
	r.createTable(&catalog.Table{Namespace: "app", Name: "notes", Partitions: 2, Versions: []*row.Schema{{
		Version: 1, Key: []int{0}, Columns: []row.Column{{Name: "id", Type: text}, {Name: "body", Type: text}, {Name: "n", Type: bigint}},
	}}})
	columns := [][]string{{"body"}, {"n"}, {"n", "body"}, {"body", "id"}}
	for i := range 12 {
		for range 20 {
			r.change()
		}
		name := fmt.Sprint("ix_", i)
		ms, err := ddl.Edit(r.m.Catalog()).CreateIndex(r.table(), name, columns[r.rng.IntN(len(columns))], 1).Result()
		if err != nil {
			t.Fatal(err)
		}
		r.mustWrite(ms...)
		r.build(name)
		r.check()
		if r.rng.IntN(2) == 0 {
			all := r.table().Indexes
			ms, err := ddl.Edit(r.m.Catalog()).DropIndex(r.table(), all[r.rng.IntN(len(all))], 1).Result()
			if err != nil {
				t.Fatal(err)
			}
			r.mustWrite(ms...)
		}
	}
}

// TestIndexDefinitions refuses what cannot be kept.
func TestIndexDefinitions(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(2))
	c := l.m.Catalog()
	ms, err := ddl.Edit(c).CreateIndex(users, "by_name", []string{"name"}, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	l.mustWrite(ms...)
	c = l.m.Catalog()
	indexed := c.TableByID(users.ID)
	for want, columns := range map[problem.Code][]string{problem.UnknownColumn: {"nam"}, problem.InvalidDefinition: {"n", "n"}} {
		if _, err := ddl.Edit(c).CreateIndex(indexed, "other", columns, 1).Result(); !problem.Is(err, want) {
			t.Errorf("index on %v: %v, want %s", columns, err, want)
		}
	}
	if _, err := ddl.Edit(c).CreateIndex(indexed, "by_name", []string{"n"}, 1).Result(); !problem.Is(err, problem.DuplicateTable) {
		t.Errorf("an index of the same name: %v", err)
	}
	without := *indexed
	s := indexed.Schema().Next()
	s.Columns = slices.Delete(s.Columns, 1, 2)
	without.Versions = append(slices.Clone(indexed.Versions), s)
	if _, err := ddl.Edit(c).ReplaceTable(&without, 1).Result(); err == nil || !strings.Contains(err.Error(), "by_name") {
		t.Errorf("dropping an indexed column: %v", err)
	}
	// Two changes made of one catalog: the second would undo the first.
	first, err := ddl.Edit(c).DropIndex(indexed, indexed.Indexes[0], 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	second, err := ddl.Edit(c).IndexBuilt(indexed, indexed.Indexes[0], 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	l.mustWrite(first...)
	l.refused(problem.VersionConflict, second...)
}

// TestVerifyFindsIndexes reports an index that does not fit its rows.
func TestVerifyFindsIndexes(t *testing.T) {
	l, users := verifyRig(t)
	h := indexHistory{ledger: l, add: func(_ string, ms ...mutation.Mutation) { l.mustWrite(ms...) }, ddl: func(ms []mutation.Mutation, err error) {
		if err != nil {
			t.Fatal(err)
		}
		l.mustWrite(ms...)
	}}
	h.create(users.Name, "by_n", "n")
	for p := range users.Partitions {
		h.fill(users.Name, "by_n", log.PartitionID(p), 0, -1)
	}
	l.verify()
	if err := l.m.backend.Put(statekey.Index(users.ID, 1, 0), []byte("\x01 nothing"), []byte{4}); err != nil {
		t.Fatal(err)
	}
	wantDifference(t, l.differences(l), nil, "index by_n does not fit the rows")
}
