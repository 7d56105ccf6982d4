package verify

import (
	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// verifyIndexes compares the entries of each index of the partition with those that its rows should
// have, by number and by the sum of their hashes.
func (w *verifier) verifyIndexes() error {
	for _, ix := range w.t.IndexPlans() {
		progress, err := w.v.IndexProgress(w.t, ix.Index, w.p)
		if err != nil {
			return err
		}
		if !progress.Done {
			if w.t.Index(ix.Name).Usable() {
				w.differ(nil, "index %s is in use but not built", ix.Name)
			}
			continue
		}
		want, err := w.dueEntries(ix)
		if err != nil {
			return err
		}
		have, err := w.storedEntries(ix)
		if err != nil {
			return err
		}
		if want != have {
			w.differ(nil, "index %s does not fit the rows: %d entries where %d are due; drop it and create it again", ix.Name, have.entries, want.entries)
		}
	}
	return nil
}

// entrySum is a set of index entries in short.
type entrySum struct {
	entries int64
	sum     uint64
	buf     []byte
}

type entryTotal struct {
	entries int64
	sum     uint64
}

func (s *entrySum) add(entry, value []byte) {
	s.buf = append(codec.AppendBytes(s.buf[:0], entry), value...)
	s.entries++
	s.sum += xxhash.Sum64(s.buf)
}

func (s *entrySum) total() entryTotal { return entryTotal{s.entries, s.sum} }

func (w *verifier) dueEntries(ix *catalog.IndexPlan) (entryTotal, error) {
	var s entrySum
	var buf []byte
	for row, err := range w.v.Scan(w.t, w.p, storage.Range{}) {
		if err == nil {
			err = w.ctx.Err()
		}
		if err != nil {
			return entryTotal{}, err
		}
		if ix.IsInverted() {
			for _, entry := range ix.Postings(&row.Row, row.Key) {
				s.add(entry, catalog.PostingValue)
			}
			continue
		}
		both, split, err := ix.AppendEntry(buf[:0], &row.Row, row.Key)
		if err != nil {
			return entryTotal{}, err
		}
		if both != nil {
			buf = both
			s.add(both[:split], both[split:])
		}
	}
	return s.total(), nil
}

func (w *verifier) storedEntries(ix *catalog.IndexPlan) (entryTotal, error) {
	var s entrySum
	for e, err := range w.v.StoredEntries(w.t, w.p, ix.Partitions[w.p]) {
		if err == nil {
			err = w.ctx.Err()
		}
		if err != nil {
			return entryTotal{}, err
		}
		s.add(e.Key, e.Value)
	}
	return s.total(), nil
}
