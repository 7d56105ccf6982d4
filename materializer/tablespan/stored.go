package tablespan

import (
	"encoding/binary"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

const keyBytes = 5

// Store writes the spans of a table to b. See materializer/FORMAT.md.
func (s *Set) Store(b storage.Batch, id log.TableID) {
	key := binary.BigEndian.AppendUint32([]byte{statekey.MetaSpans}, uint32(id))
	if !s.Has(id) {
		b.Delete(statekey.Meta, key)
		return
	}
	raw := binary.AppendUvarint(nil, uint64(len(s.spans[id])))
	for _, span := range s.spans[id] {
		raw = span.Append(raw)
	}
	if o := s.open[id]; o != nil {
		raw = o.append(raw)
	}
	b.Put(statekey.Meta, key, raw)
}

func (o *Open) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(o.Ends)))
	for _, end := range o.Ends {
		dst = binary.AppendVarint(dst, int64(end))
	}
	if o.Redefines {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Load returns the spans that are stored in r.
func Load(r storage.Reader) (*Set, error) {
	s, prefix := newSet(), []byte{statekey.MetaSpans}
	for e, err := range r.Scan(statekey.Meta, storage.Range{Start: prefix, End: storage.After(prefix)}) {
		if err == nil && (len(e.Key) != keyBytes || !s.decode(log.TableID(binary.BigEndian.Uint32(e.Key[1:])), e.Value)) {
			err = row.ErrDamaged
		}
		if err != nil {
			return nil, fmt.Errorf("read spans of large transactions: %w", err)
		}
	}
	return s, nil
}

func (s *Set) decode(id log.TableID, raw []byte) (ok bool) {
	d := codec.Decoder{Src: raw}
	for range d.Count(1) {
		s.spans[id] = append(s.spans[id], matview.DecodeSpan(&d))
	}
	if last := s.Last(id); last.IsOpen() {
		o := &Open{From: last.From}
		for range d.Count(1) {
			o.Ends = append(o.Ends, log.Offset(d.Varint()))
		}
		o.Redefines, s.open[id] = d.Byte() != 0, o
	}
	return !d.Bad && s.Has(id)
}
