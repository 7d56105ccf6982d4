package recordbatch

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// What the log keeps of a batch takes less space, and consumers get the very bytes that were sent.
func TestStored(t *testing.T) {
	text := []byte(strings.Repeat(`{"user":17,"text":"a message like others"} `, 50))
	noise := make([]byte, 5*probeSize)
	for i := range noise {
		noise[i] = byte(rand.N(256))
	}
	for name, c := range map[string]struct {
		value    []byte
		codec    kgo.CompressionCodec
		compress bool
	}{
		"text":                         {text, kgo.NoCompression(), true},
		"a short one":                  {text[:50], kgo.NoCompression(), false},
		"much text":                    {bytes.Repeat(text, 20), kgo.NoCompression(), true},
		"much noise":                   {noise, kgo.NoCompression(), false},
		"noise":                        {noise[:len(text)], kgo.NoCompression(), false},
		"what its producer has packed": {text, kgo.GzipCompression(), false},
	} {
		sent := batchOf(t, c.codec, kmsg.Record{Key: []byte("k"), Value: c.value}, kmsg.Record{Value: c.value})
		in := Store(bytes.Clone(sent))
		if got := len(in) < len(sent)/2; got != c.compress {
			t.Errorf("%s: %d of %d bytes are stored", name, len(in), len(sent))
		}
		if size, err := Size(in); err != nil || size != len(in) {
			t.Errorf("%s: the log has %d bytes that say %d, %v", name, len(in), size, err)
		}
		if SentSize(in) != len(sent) {
			t.Errorf("%s: %d bytes were sent, not %d", name, len(sent), SentSize(in))
		}
		out, err := AppendSent([]byte("before"), in)
		if err != nil || string(out) != "before"+string(sent) {
			t.Errorf("%s: other bytes come back than were sent, %v", name, err)
		}
		n := 0
		if err := Each(in, 1<<20, func(r *Record) error {
			if !bytes.Equal(r.Value, c.value) {
				t.Errorf("%s: record %d has changed", name, n)
			}
			n++
			return nil
		}); err != nil || n != 2 {
			t.Errorf("%s: %d records, %v", name, n, err)
		}
		if again := Store(bytes.Clone(in)); !bytes.Equal(again, in) {
			t.Errorf("%s: storing it twice changes it", name)
		}
	}
}

// Compaction leaves records out of stored batches; what is left has a checksum of its own.
func TestFilterOfStored(t *testing.T) {
	value := []byte(strings.Repeat("the same again ", 200))
	in := Store(batchOf(t, kgo.NoCompression(), kmsg.Record{Key: []byte("a"), Value: value}, kmsg.Record{Key: []byte("b"), Value: value}))
	left, err := Filter(in, 1<<20, func(r *Record) bool { return string(r.Key) == "b" })
	if err != nil || len(left) > len(value)/2 {
		t.Fatalf("%d bytes are left, %v", len(left), err)
	}
	out, err := AppendSent(nil, left)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Size(out); err != nil || checksum(out) != uint32(out[atChecksum])<<24|uint32(out[atChecksum+1])<<16|uint32(out[atChecksum+2])<<8|uint32(out[atChecksum+3]) {
		t.Errorf("consumers get a wrong checksum, %v", err)
	}
	if err := Each(out, 1<<20, func(r *Record) error {
		if string(r.Key) != "b" || r.Delta != 1 || !bytes.Equal(r.Value, value) {
			t.Errorf("the record %s has offset %d", r.Key, r.Delta)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}

// TestDamagedStored reads stored batches that end too early or say a wrong length: an error tells, and
// no more memory is taken than they could fill.
func TestDamagedStored(t *testing.T) {
	value := []byte(strings.Repeat("the same again ", 200))
	in := Store(batchOf(t, kgo.NoCompression(), kmsg.Record{Value: value}))
	for name, damage := range map[string]func([]byte) []byte{
		"no length":       func(b []byte) []byte { return b[:HeaderSize+2] },
		"a large length":  func(b []byte) []byte { b[HeaderSize] = 0xff; return b },
		"a larger length": func(b []byte) []byte { b[HeaderSize+lengthSize-1]++; return b },
		"half of it":      func(b []byte) []byte { return b[:HeaderSize+(len(b)-HeaderSize)/2] },
	} {
		b := damage(bytes.Clone(in))
		if out, err := AppendSent([]byte("before"), b); err == nil || string(out) != "before" {
			t.Errorf("%s: consumers get %d bytes", name, len(out))
		}
		if size := SentSize(b); size > lz4Most*len(b) {
			t.Errorf("%s: %d bytes are to be sent", name, size)
		}
		if _, err := unpackOwn(b[HeaderSize:], 1<<20); err == nil {
			t.Errorf("%s: it is read", name)
		}
	}
	if _, err := unpackOwn(in[HeaderSize:], 100); !errors.Is(err, ErrTooLarge) {
		t.Errorf("more than the limit is read: %v", err)
	}
}
