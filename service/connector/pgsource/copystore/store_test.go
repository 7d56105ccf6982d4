package copystore

import (
	"iter"
	"os"
	"strings"
	"testing"
)

func values(t *testing.T, entries iter.Seq2[Entry, error]) string {
	t.Helper()
	var all []string
	for e, err := range entries {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, string(e.Value))
	}
	return strings.Join(all, " ")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTablesAreApart(t *testing.T) {
	s, err := Create(t.TempDir())
	must(t, err)
	defer s.Close()
	for _, table := range []uint32{0xfe, 0xff, 0x100} {
		b := s.NewBatch(table, false)
		b.SetNote([]byte("note"))
		b.PutRow([]byte{0xff, 0xff}, []byte("last"))
		b.PutRow(nil, []byte("first"))
		b.PutChange(Place{Commit: 256, Number: 1}, []byte("c"))
		b.PutChange(Place{Commit: 2, Number: 256}, []byte("b"))
		b.PutChange(Place{Commit: 2, Number: 1}, []byte("a"))
		must(t, b.Commit())
	}
	b := s.NewBatch(0xfe, false)
	b.Clear()
	must(t, b.Commit())
	got := strings.Join([]string{values(t, s.Notes()), values(t, s.Rows(0xfe)), values(t, s.Rows(0xff)), values(t, s.Changes(0xff, 256))}, "; ")
	if want := "note note; ; first last; a b"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyTheNamedSpoolIsOpened(t *testing.T) {
	dir := t.TempDir()
	s, err := Create(dir)
	must(t, err)
	b := s.NewBatch(1, false)
	b.SetNote([]byte("note"))
	must(t, b.Commit())
	must(t, s.Sync())
	must(t, s.Close())

	s, err = Open(dir, s.ID)
	must(t, err)
	if got := values(t, s.Notes()); got != "note" {
		t.Errorf("got %q", got)
	}
	must(t, s.Close())
	if other, err := Open(dir, format+"other"); other != nil || err != nil {
		t.Errorf("got %v, %v", other, err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the files of an outdated spool remain")
	}
}
