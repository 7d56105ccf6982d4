package produce

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Batches for different partitions can write the same key of a table, so a commit applies them in
// the order in which they were accepted.

// stagedPlace orders the staged batches. Those of one table are in one Raft group. One log entry may
// have several batches of a connection, which therefore numbers them in their base offset.
type stagedPlace struct {
	group   log.GroupID
	index   log.Index
	arrival int64
}

func (a stagedPlace) compare(b stagedPlace) int {
	return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.index, b.index), cmp.Compare(a.arrival, b.arrival))
}

// heldBatch locates a staged batch.
type heldBatch struct {
	to     *topic.Topic
	number int32 // of the partition that the producer named
	at     log.Partition
	offset log.Offset
	place  stagedPlace
}

// stagedBatch is a batch that waits in a hidden topic.
type stagedBatch struct {
	*rowWrite
	staging log.TableID
	index   log.Index
}

// staged yields the batches that t has staged, those of each table in the order of their arrival.
func (s *Service) staged(t *txn.Transaction) iter.Seq2[stagedBatch, error] {
	return func(yield func(stagedBatch, error) bool) {
		var all []heldBatch
		for _, p := range t.Writes.Partitions {
			held, err := s.placeHeld(t, p)
			if err != nil {
				yield(stagedBatch{}, err)
				return
			}
			all = append(all, held...)
		}
		slices.SortStableFunc(all, func(a, b heldBatch) int { return a.place.compare(b.place) })
		for _, b := range all {
			if w, err := s.readStaged(b); !yield(w, err) || err != nil {
				return
			}
		}
	}
}

// placeHeld returns the batches that t has staged for a partition, with places that never decrease.
// It keeps no records, because their size has not been checked yet.
func (s *Service) placeHeld(t *txn.Transaction, p txn.WrittenPartition) ([]heldBatch, error) {
	to, ok := s.o.Topics.Current().OfTable(p.Table)
	if !ok || to.HoldsBatches() {
		return nil, nil
	}
	at, offsets, err := s.held(t, to.Table, p.Partition)
	if err != nil {
		return nil, err
	}
	all := make([]heldBatch, len(offsets))
	for i, offset := range offsets {
		b := &all[i]
		*b = heldBatch{to: to, number: p.Partition, at: at, offset: offset}
		w, err := s.readStaged(*b)
		if err != nil {
			return nil, err
		}
		b.place = stagedPlace{s.o.Materializer.Catalog().GroupOf(at), w.index, w.header.BaseOffset}
		if i > 0 && b.place.compare(all[i-1].place) < 0 { // it came through another connection
			b.place = all[i-1].place
		}
	}
	return all, nil
}

// held returns where the batches are that t has staged for a partition of a table.
func (s *Service) held(t *txn.Transaction, table *catalog.Table, number int32) (at log.Partition, held []log.Offset, err error) {
	staging := s.o.Materializer.Catalog().StagingOf(table)
	if staging == nil {
		return at, nil, nil
	}
	at = staging.BatchPartition(number)
	if err := s.o.Materializer.Held(at, t.ProducerID, func(b log.BatchAt) { held = append(held, b.Offset) }); err != nil {
		return at, nil, err
	}
	// If another node has ended the transaction meanwhile, the batches may belong to the next one.
	if now, err := s.transactions.Read(t.ID); err != nil || now.Version != t.Version {
		return at, nil, errors.Join(err, problem.New(problem.VersionConflict, "the transaction has ended"))
	}
	return at, held, nil
}

func (s *Service) readStaged(b heldBatch) (stagedBatch, error) {
	found, err := s.o.Log.Read(b.at, b.offset, 1)
	if err != nil {
		return stagedBatch{}, err
	}
	if len(found) == 0 || found[0].Offset != b.offset {
		return stagedBatch{}, fmt.Errorf("the staged batch at offset %d for %s is missing", b.offset, b.to.Name)
	}
	part := &kmsg.ProduceRequestTopicPartition{Partition: b.number, Records: found[0].Data}
	header, err := recordbatch.ReadHeader(part.Records)
	p := &produced{s: s, topic: b.to, part: part, header: header}
	return stagedBatch{&rowWrite{produced: p, stagedAt: b.offset}, b.at.Table, found[0].Index}, err
}
