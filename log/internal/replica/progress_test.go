package replica

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

func FuzzDecodeProgress(f *testing.F) {
	whole := make([]byte, 2*progressSlotSize)
	encodeProgress(whole, 8, progress{checkpoint: 3, applied: 5})
	encodeProgress(whole[progressSlotSize:], 9, progress{checkpoint: 3, applied: 7})
	f.Add(whole)
	f.Add(whole[:progressSlotSize+progressDataSize])
	f.Add([]byte(progressMagic))
	f.Fuzz(func(t *testing.T, data []byte) {
		for slot := range 2 {
			sequence, s, ok := decodeProgress(data, slot)
			if !ok {
				continue
			}
			again := make([]byte, progressDataSize)
			encodeProgress(again, sequence, s)
			if at := slot * progressSlotSize; !bytes.Equal(again, data[at:at+progressDataSize]) {
				t.Fatalf("slot %d: %x became %x", slot, data[at:at+progressDataSize], again)
			}
		}
	})
}

func TestOpenRefusesDamagedProgress(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fl, err := openProgress(mem, "floor")
	if err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		if err := errors.Join(fl.setApplied(types.Index(10*i+1)), fl.setCheckpoint(types.Index(10*i))); err != nil {
			t.Fatal(err)
		}
	}
	want := fl.state
	if err := fl.close(); err != nil {
		t.Fatal(err)
	}
	data, err := fileio.ReadFile(mem, "floor")
	if err != nil {
		t.Fatal(err)
	}
	reopen := func(data []byte) (*progressFile, error) {
		// A vfs.File may change what it is given to write, and does so in race builds.
		if err := fileio.ReplaceFile(mem, "floor", bytes.Clone(data)); err != nil {
			t.Fatal(err)
		}
		return openProgress(mem, "floor")
	}
	fl, err = reopen(data)
	if err != nil || fl.state != want {
		t.Fatalf("floor %v, want %v: %v", fl.state, want, err)
	}
	fl.close()
	for slot := range 2 {
		data[slot*progressSlotSize+17] ^= 4
		fl, err := reopen(data)
		switch slot {
		case 0:
			if err != nil || fl.state.checkpoint+10 < want.checkpoint {
				t.Fatalf("one slot damaged: %v", err)
			}
			fl.close()
		case 1:
			if damage := (*fileio.CorruptionError)(nil); !errors.As(err, &damage) {
				t.Errorf("both slots damaged: %v", err)
			}
		}
	}
}
