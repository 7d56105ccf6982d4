package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// batchOf makes a batch as a client does, its records compressed by c.
func batchOf(t testing.TB, c kgo.CompressionCodec, records ...kmsg.Record) []byte {
	t.Helper()
	var body []byte
	for i := range records {
		r := &records[i]
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1) // without the length, which takes a byte while it is 0
		body = r.AppendTo(body)
	}
	codec := kgo.CodecNone
	if compressor, err := kgo.DefaultCompressor(c); err != nil {
		t.Fatal(err)
	} else if compressor != nil {
		body, codec = compressor.Compress(new(bytes.Buffer), body)
	}
	b := kmsg.RecordBatch{
		Magic: 2, Attributes: int16(codec), LastOffsetDelta: int32(len(records) - 1), FirstTimestamp: 1000, MaxTimestamp: 2000,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: int32(len(records)), Records: body,
	}
	raw := b.AppendTo(nil)
	return seal(raw)
}

// seal corrects the length and the checksum of a batch.
func seal(b []byte) []byte {
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-atEpoch))
	binary.BigEndian.PutUint32(b[atChecksum:], checksum(b))
	return b
}

func TestEachCodec(t *testing.T) {
	value := bytes.Repeat([]byte("all the same "), 100)
	for name, c := range map[string]kgo.CompressionCodec{
		"plain": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	} {
		b := batchOf(t, c,
			kmsg.Record{Key: []byte("a"), Value: value, TimestampDelta64: 5, Headers: []kmsg.Header{{Key: "h", Value: []byte{0xff}}, {Key: "h"}}},
			kmsg.Record{Value: []byte{}})
		h, err := Check(b)
		if err != nil || h.Records != 2 {
			t.Fatalf("%s: %+v, %v", name, h, err)
		}
		n := 0
		err = Each(b, 1<<20, func(r *Record) error {
			if n++; n == 1 && (string(r.Key) != "a" || !bytes.Equal(r.Value, value) || r.Timestamp != 1005 || len(r.Headers) != 2 || r.Headers[1].Value != nil) {
				t.Errorf("%s: %+v", name, r)
			}
			if n == 2 && (r.Key != nil || r.Value == nil || r.Timestamp != 1000) {
				t.Errorf("%s: %+v", name, r)
			}
			return nil
		})
		if err != nil || n != 2 {
			t.Errorf("%s: %d records, %v", name, n, err)
		}
		if err := Each(b, 100, func(*Record) error { return nil }); name != "plain" && !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: more than allowed gives %v", name, err)
		}
	}
}

func TestBadBatches(t *testing.T) {
	good := batchOf(t, kgo.NoCompression(), kmsg.Record{Value: []byte("v")})
	for name, c := range map[string]struct {
		change func([]byte) []byte
		want   error
	}{
		"a flipped bit":     {func(b []byte) []byte { b[len(b)-2] ^= 1; return b }, ErrChecksum},
		"cut off":           {func(b []byte) []byte { return b[:len(b)-1] }, ErrFormat},
		"nothing":           {func([]byte) []byte { return nil }, ErrFormat},
		"an old format":     {func(b []byte) []byte { b[atMagic] = 1; return b }, ErrFormat},
		"no records":        {func(b []byte) []byte { b[atRecords+3] = 0; return seal(b) }, ErrFormat},
		"an unknown codec":  {func(b []byte) []byte { b[atAttributes+1] |= 7; return seal(b) }, ErrCodec},
		"two batches":       {func(b []byte) []byte { return append(b, good...) }, ErrFormat},
		"more records than": {func(b []byte) []byte { b[atRecords+3], b[atLastDelta+3] = 2, 1; return seal(b) }, nil},
	} {
		b := c.change(bytes.Clone(good))
		_, err := Check(b)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
		if err := Each(b, 1<<20, func(*Record) error { return nil }); err == nil && name != "a flipped bit" && name != "two batches" {
			t.Errorf("%s: its records can be read", name)
		}
	}
}

func TestMarkers(t *testing.T) {
	for _, commit := range []bool{true, false} {
		m := Marker(7, 3, commit, 9, 1234)
		h, err := Check(m)
		if err != nil || !h.Control || !h.Transactional || h.ProducerID != 7 || h.ProducerEpoch != 3 {
			t.Errorf("%+v, %v", h, err)
		}
		if got, ok := Commits(m); !ok || got != commit {
			t.Errorf("a marker that commits (%t) says %t, %t", commit, got, ok)
		}
		err = Each(m, 1<<10, func(r *Record) error {
			var key kmsg.ControlRecordKey
			if err := key.ReadFrom(r.Key); err != nil || (key.Type == kmsg.ControlRecordKeyTypeCommit) != commit {
				t.Errorf("the key is %+v, %v", key, err)
			}
			var end kmsg.EndTxnMarker
			if err := end.ReadFrom(r.Value); err != nil || end.CoordinatorEpoch != 9 {
				t.Errorf("the value is %+v, %v", end, err)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// Whatever is sent, reading it ends, and needs no more memory than allowed.
func FuzzBatch(f *testing.F) {
	f.Add(batchOf(f, kgo.NoCompression(), kmsg.Record{Key: []byte("k"), Value: []byte("v")}), false)
	f.Add(batchOf(f, kgo.ZstdCompression(), kmsg.Record{Value: bytes.Repeat([]byte("v"), 500)}), true)
	f.Add(batchOf(f, kgo.SnappyCompression(), kmsg.Record{Value: bytes.Repeat([]byte("v"), 500)}), true)
	f.Add(Marker(1, 1, true, 1, 1), true)
	f.Fuzz(func(t *testing.T, b []byte, resealed bool) {
		if resealed && len(b) >= HeaderSize {
			b = seal(bytes.Clone(b))
		}
		h, err := Check(b)
		if err != nil {
			return
		}
		n, size := int32(0), 0
		err = Each(b, 1<<20, func(r *Record) error {
			n++
			size += len(r.Key) + len(r.Value)
			return nil
		})
		if err == nil && (n != h.Records || size > max(1<<20, len(b))) {
			t.Errorf("%d of %d records with %d bytes", n, h.Records, size)
		}
	})
}

func TestNewBatch(t *testing.T) {
	want := []Record{
		{Timestamp: 2000, Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 200), Headers: []RecordHeader{{Key: "a", Value: []byte{0xff}}, {Key: "a"}}},
		{Timestamp: 1000, Value: []byte{}},
	}
	b := New(want)
	h, err := Check(b)
	if err != nil || h.ProducerID != -1 || h.ProducerEpoch != -1 || h.BaseSequence != -1 || h.MaxTimestamp != 2000 || h.Transactional {
		t.Errorf("%+v, %v", h, err)
	}
	var got []Record
	err = Each(b, 1<<20, func(r *Record) error {
		got = append(got, Record{Timestamp: r.Timestamp, Key: r.Key, Value: r.Value, Headers: slices.Clone(r.Headers)})
		return nil
	})
	if err != nil || !reflect.DeepEqual(got[0], want[0]) || got[1].Key != nil || got[1].Value == nil || got[1].Timestamp != 1000 {
		t.Errorf("%+v, %v", got, err)
	}
}
