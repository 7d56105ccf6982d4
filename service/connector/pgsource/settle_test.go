package pgsource

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

func textTuple(values ...string) (t tuple) {
	for _, v := range values {
		t = append(t, field{text: []byte(v)})
	}
	return t
}

// copyRig is a source table with the columns id, n and big, and the spool of its copy.
type copyRig struct {
	t      *testing.T
	random *rand.Rand
	spool  *copystore.Spool
	note   note
	rows   map[int][3]string // by a number that is the key, if the table has one
	commit uint64
}

const rigRows = 40

func newCopyRig(t *testing.T, key []int) *copyRig {
	t.Helper()
	s, err := copystore.Create(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	r := &copyRig{t: t, random: seed.Rand(t), spool: s, rows: map[int][3]string{}}
	r.note.Table = &table{OID: 7, Key: key, Columns: []column{{Name: "id", Number: 1}, {Name: "n", Number: 2}, {Name: "big", Number: 3}}}
	for id := 0; id < rigRows; id += 2 {
		r.rows[id] = r.newRow(id)
	}
	return r
}

func (r *copyRig) newRow(id int) [3]string {
	if r.note.Table.Key == nil {
		id %= 3 // so that rows are equal
	}
	return [3]string{strconv.Itoa(id), strconv.Itoa(r.random.IntN(2)), strconv.Itoa(r.random.IntN(2))}
}

func (r *copyRig) write(f func(*copystore.Batch)) {
	b := r.spool.NewBatch(r.note.Table.OID, false)
	f(b)
	if b.Commit() != nil {
		r.t.Fatal("cannot write to the spool")
	}
}

// change makes a random change, and adds it to the spool as the source would send it.
func (r *copyRig) change() {
	id, other, keyed := r.random.IntN(rigRows), r.random.IntN(rigRows), r.note.Table.Key != nil
	old, exists := r.rows[id]
	_, taken := r.rows[other]
	c := rowChange{before: textTuple(old[:]...), updates: true, whole: !keyed}
	switch next, kind := r.newRow(id), r.random.IntN(4); {
	case !exists:
		r.rows[id], c = next, rowChange{after: textTuple(next[:]...)}
	case kind == 0:
		delete(r.rows, id)
		c.updates = false
	case kind == 1 && !taken:
		next = r.newRow(other)
		delete(r.rows, id)
		r.rows[other], c.after = next, textTuple(next[:]...)
	case kind == 2 && keyed:
		next[2] = old[2]
		r.rows[id], c.before, c.after = next, nil, append(textTuple(next[:2]...), field{unchanged: true})
	default:
		r.rows[id], c.after = next, textTuple(next[:]...)
	}
	r.commit++
	c.xid = uint32(r.commit)
	r.write(func(b *copystore.Batch) { b.PutChange(copystore.Place{Commit: r.commit, Number: 1}, c.encode()) })
}

// read adds the present rows in a range of numbers.
func (r *copyRig) read(first, end int) {
	r.write(func(b *copystore.Batch) {
		for id := first; id < end; id++ {
			if row, ok := r.rows[id]; ok {
				values := textTuple(row[:]...)
				b.PutRow(values.spoolKey(r.note.Table.keyPlaces(), copystore.Place{Number: uint64(id)}), values.appendTo(nil))
			}
		}
	})
}

// checkSettled settles all changes, and compares the rows.
func (r *copyRig) checkSettled() {
	r.t.Helper()
	r.note.From = 1 << 40
	if err := settle(r.t.Context(), r.spool, &r.note); err != nil {
		r.t.Fatal(err)
	}
	var got, want []string
	for e, err := range r.spool.Rows(r.note.Table.OID) {
		if err != nil {
			r.t.Fatal(err)
		}
		values, _ := decodeTuple(e.Value)
		got = append(got, fmt.Sprintf("[%s %s %s]", values[0].text, values[1].text, values[2].text))
	}
	for row := range maps.Values(r.rows) {
		want = append(want, fmt.Sprint(row))
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		r.t.Fatalf("got  %v\nwant %v", got, slices.Sorted(slices.Values(want)))
	}
}

func (r *copyRig) clear() { r.write((*copystore.Batch).Clear) }

func TestChunksOfDifferentSnapshotsSettle(t *testing.T) {
	r := newCopyRig(t, []int{1})
	for range 200 {
		for first := 0; first < rigRows; first += 5 {
			for range r.random.IntN(12) {
				r.change()
			}
			r.read(first, first+5)
		}
		r.checkSettled()
		r.change()
		r.checkSettled()
		r.clear()
	}
}

func TestOneSnapshotSkipsItsOwnChanges(t *testing.T) {
	for _, key := range [][]int{nil, {1}} {
		r := newCopyRig(t, key)
		for range 100 {
			for range r.random.IntN(30) {
				r.change()
			}
			r.read(0, rigRows)
			r.note.Horizon = &horizon{Snapshot: snapshot{Next: uint32(r.commit + 1)}}
			for range r.random.IntN(30) {
				r.change()
			}
			r.checkSettled()
			r.clear()
		}
	}
}

func TestChangeOfAMissingRowDoesNotSettle(t *testing.T) {
	r := newCopyRig(t, nil)
	r.note.Horizon, r.note.From = &horizon{Position: 1}, 9
	c := rowChange{before: textTuple("1", "1", "1"), whole: true}
	r.write(func(b *copystore.Batch) { b.PutChange(copystore.Place{Commit: 2}, c.encode()) })
	if err := settle(t.Context(), r.spool, &r.note); err != errUnsettled { //nolint:errorlint // it is not wrapped
		t.Errorf("got %v", err)
	}
}

func TestTuplesKeepNullEmptyAndUnchanged(t *testing.T) {
	c := rowChange{after: tuple{{}, {text: []byte{}}, {unchanged: true}, {text: []byte("x")}}, updates: true, xid: 1 << 31}
	got := decodeChange(c.encode())
	if fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", c) {
		t.Errorf("got %#v", got)
	}
}

func TestSnapshotShowsTransactionsAcrossTheWraparound(t *testing.T) {
	s := parseSnapshot("4294967290:4294967301:4294967290,4294967299")
	for xid, want := range map[uint32]bool{4294967289: true, 4294967290: false, 4294967295: true, 3: false, 4: true, 5: false, 6: false} {
		if s.shows(xid) != want {
			t.Errorf("%d: want %t", xid, want)
		}
	}
}
