package objstore

import (
	"bytes"
	"errors"
	"io/fs"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestObjectsBeyondTheLimitOfOpenFiles(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := NewDir(vfs.Default, t.TempDir())
	d.mostOpen = 0
	o, err := d.Create("object")
	must(err)
	part := bytes.Repeat([]byte("0123456"), 50_000) // more than the buffer, so that each is a write
	for range 2 {
		_, err = o.Write(part)
		must(err)
	}
	must(o.Commit())
	r, err := d.Open("object")
	must(err)
	defer r.Close()
	got := make([]byte, len(part))
	if _, err := r.ReadAt(got, int64(len(part))); err != nil || !bytes.Equal(got, part) || d.open.Load() != 0 {
		t.Errorf("the second part begins with %.10q, and %d files are open: %v", got, d.open.Load(), err)
	}
	must(d.Delete("object"))
	if _, err := r.ReadAt(got, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("reading a deleted object returns %v", err)
	}
}
