package spool

import (
	"bytes"
	"testing"
)

const stubbed = "a large one, a small one, the last"

func exampleStub() []byte {
	return appendStub(nil, []byte(stubbed), []stubGap{
		{at: 2, size: 5, crc: 0xa1a2a3a4, spool: 7, position: 37}, {at: 15, spool: 7, position: 79}, {at: 30, size: 4, crc: 1, spool: 8, position: 1 << 40},
	})
}

// expandFrom takes the batches of a stub from the entry that it should give.
func expandFrom(t *testing.T, s stub, entry []byte) []byte {
	whole := make([]byte, s.size())
	err := s.expand(whole, func(batch []byte, g stubGap) error {
		copy(batch, entry[g.at:])
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return whole
}

func TestStubLacksLargeBatches(t *testing.T) {
	t.Parallel()
	data := exampleStub()
	s, err := decodeStub(data)
	if err != nil || string(s.rest) != "a  one, a small one, the " {
		t.Fatalf("%q, %v", s.rest, err)
	}
	const first = "\x02\x03" + "\x02\x00\x00\x00" + "\x05\x00\x00\x00" + "\xa4\xa3\xa2\xa1" + "\x07\x00\x00\x00\x00\x00\x00\x00" + "\x25\x00\x00\x00\x00\x00\x00\x00"
	if !bytes.HasPrefix(data, []byte(first)) {
		t.Errorf("it begins with %q", data[:len(first)])
	}
	if got := expandFrom(t, s, []byte(stubbed)); string(got) != stubbed {
		t.Errorf("it stands for %q", got)
	}
}

func FuzzDecodeStub(f *testing.F) {
	f.Add(exampleStub()[1:])
	f.Add(exampleStub()[1:90])
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := decodeStub(append([]byte{stubVersion}, data...))
		if err != nil || s.size() > 1<<20 {
			return
		}
		again, err := decodeStub(appendStub(nil, expandFrom(t, s, make([]byte, s.size())), s.gaps))
		if err != nil || !bytes.Equal(again.rest, s.rest) {
			t.Fatalf("%q became %q: %v", s.rest, again.rest, err)
		}
	})
}
