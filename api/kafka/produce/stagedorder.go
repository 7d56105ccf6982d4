package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// stagedID locates a batch in a hidden topic.
type stagedID struct {
	at     log.Partition
	offset log.Offset
}

// heldBatch describes a staged batch.
type heldBatch struct {
	stagedID
	to      *topic.Topic
	number  int32 // of the partition that the producer named
	records int
	place   stagedPlace
}

func countRecords(batches []heldBatch) (n int) {
	for i := range batches {
		n += batches[i].records
	}
	return n
}

// staged returns the batches that t has staged, those of each table in the order of their arrival.
func (s *Service) staged(ctx context.Context, t *txn.Transaction) (all []heldBatch, _ error) {
	for _, p := range t.Writes.Partitions {
		held, err := s.placeHeld(ctx, t, p)
		if err != nil {
			return nil, err
		}
		all = append(all, held...)
	}
	slices.SortStableFunc(all, func(a, b heldBatch) int { return a.place.compare(b.place) })
	return all, nil
}

// placeHeld returns the batches that t has staged for a partition, with places that never decrease.
// It keeps no records, because they may not fit into memory.
func (s *Service) placeHeld(ctx context.Context, t *txn.Transaction, p txn.WrittenPartition) ([]heldBatch, error) {
	table := s.o.Materializer.Catalog().TableOrSuccessor(p.Table)
	if table == nil || table.Topic != nil {
		return nil, nil
	}
	to, ok := s.o.Topics.Current().OfTable(table.ID)
	if !ok { // it was dropped or replaced just now
		return nil, problem.New(problem.Serialization, "the table %s has changed", table.QualifiedName())
	}
	at, offsets, err := s.held(ctx, t, to.Table, p.Partition)
	if err != nil {
		return nil, err
	}
	all := make([]heldBatch, len(offsets))
	for i, offset := range offsets {
		b := &all[i]
		*b = heldBatch{stagedID: stagedID{at, offset}, to: to, number: p.Partition}
		record, header, err := s.readBatch(ctx, *b)
		if err != nil {
			return nil, err
		}
		b.records = int(header.Records)
		b.place = stagedPlace{s.o.Materializer.Catalog().GroupOf(at), record.Index, header.BaseOffset}
		if i > 0 && b.place.compare(all[i-1].place) < 0 { // it came through another connection
			b.place = all[i-1].place
		}
	}
	return all, nil
}

// held returns where the batches are that t has staged for a partition of a table.
func (s *Service) held(ctx context.Context, t *txn.Transaction, table *catalog.Table, number int32) (at log.Partition, held []log.Offset, err error) {
	staging := s.o.Materializer.Catalog().Topics().StagingOf(table)
	if staging == nil {
		return at, nil, nil
	}
	at = staging.BatchPartition(number)
	if held, err = s.staging.offsetsOf(ctx, at, t.ProducerID); err != nil {
		return at, nil, err
	}
	// If another node has ended the transaction meanwhile, the batches may belong to the next one.
	if now, err := s.transactions.Read(t.ID); err != nil || now.Version != t.Version {
		return at, nil, errors.Join(err, problem.New(problem.VersionConflict, "the transaction has ended"))
	}
	return at, held, nil
}

func (s *Service) readBatch(ctx context.Context, b heldBatch) (r log.Record, h recordbatch.Header, _ error) {
	found, err := s.staging.batchAt(ctx, b.stagedID)
	if err != nil {
		return r, h, err
	}
	if len(found) == 0 || found[0].Offset != b.offset {
		return r, h, fmt.Errorf("the staged batch at offset %d for %s is missing", b.offset, b.to.Name)
	}
	h, err = recordbatch.ReadHeader(found[0].Data)
	return found[0], h, err
}

// readStaged returns the write of a batch whose transaction commits.
func (s *Service) readStaged(ctx context.Context, b heldBatch) (*rowWrite, error) {
	record, header, err := s.readBatch(ctx, b)
	part := &kmsg.ProduceRequestTopicPartition{Partition: b.number, Records: record.Data}
	p := &produced{s: s, topic: b.to, part: part, header: header}
	return &rowWrite{produced: p, decided: true, stagedAt: b.offset}, err
}
