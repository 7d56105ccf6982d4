package synccount

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FuzzRead checks that Read accepts only files that are exactly as Write wrote them.
func FuzzRead(f *testing.F) {
	for _, generation := range []uint64{0, 1, 1 << 40} {
		f.Add(content(f, generation))
	}
	f.Add([]byte(magic))
	f.Fuzz(func(t *testing.T, raw []byte) {
		fs := vfs.NewMem()
		if err := WriteFile(fs, "", name, bytes.Clone(raw)); err != nil { // a vfs.File may modify what it writes
			t.Fatal(err)
		}
		generation, err := Read(fs, "")
		if err == nil && !bytes.Equal(raw, content(t, generation)) {
			t.Fatalf("%x was read as generation %d", raw, generation)
		}
	})
}

// content returns the content of the FLOOR file for a generation.
func content(t testing.TB, generation uint64) []byte {
	t.Helper()
	fs := vfs.NewMem()
	if err := Write(fs, "", generation); err != nil {
		t.Fatal(err)
	}
	file, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	raw := make([]byte, size)
	if _, err := file.ReadAt(raw, 0); err != nil {
		t.Fatal(err)
	}
	return raw
}
