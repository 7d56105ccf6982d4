package materializer

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Why a batch of a producer is refused. Only Kafka clients learn of these.
const (
	ProducerFenced    problem.Code = "producer_fenced"    // another instance of the producer has taken over
	OutOfSequence     problem.Code = "out_of_sequence"    // a batch before this one is missing
	DuplicateSequence problem.Code = "duplicate_sequence" // it begins too early; it may not have been written
)

// publisher is the part of a step that writes to topics.
type publisher struct {
	planned []publication // of the batch at work
	sent    []sentRows    // what tables of SQL record about the producer of the batch at work
	sentAt  log.Offset    // of a batch that was refused because it came twice
	bounds  []bound       // that the step has written
}

// publication is what a Publish mutation will do, once its batch is accepted.
type publication struct {
	table  *catalog.Table
	state  *part // the topic's state
	parts  [2]*part
	before [2]log.Offset // where parts ended
	batch  []byte        // nil: none
	header recordbatch.Header
	origin *catalog.Origin // nil: none
	at     log.Offset
	rows   []log.BatchAt // that become readable
	writes []stateWrite
}

// stateWrite sets a key of a topic's state; a nil value deletes it.
type stateWrite struct{ key, value []byte }

// Parts of a publication.
const (
	batchesPart = iota
	rowsPart
)

func (p *publication) set(key, value []byte) { p.writes = append(p.writes, stateWrite{key, value}) }

// publish plans the mutation at work.
func (s *step) publish(meta log.EntryMeta, t *catalog.Table, m *catalog.RawMutation) (*problem.Error, error) {
	origin, row, err := catalog.CutOrigin(m.Row)
	if err != nil {
		return nil, err
	}
	if t.Topic == nil {
		return s.takeRows(meta, t, m.Partition, origin, row)
	}
	number := int(m.Partition.ID) - int(log.FirstBatches)
	if number < 0 || number >= t.Topic.Partitions {
		return problem.New(problem.BadRequest, "%s has no partition %d for batches", t.QualifiedName(), number), nil
	}
	p := publication{table: t, origin: origin}
	if p.state, err = s.topicPart(t, log.Partition{Table: t.ID, ID: topicStatePart}); err != nil {
		return nil, err
	}
	if p.parts[batchesPart], err = s.topicPart(t, m.Partition); err != nil {
		return nil, err
	}
	if p.parts[rowsPart], err = s.partOf(t, t.RowsOf(m.Partition)); err != nil {
		return nil, err
	}
	p.before = [2]log.Offset{p.parts[batchesPart].next, p.parts[rowsPart].next}
	return s.planPublication(meta, &p, row[0], row[1:])
}

// planPublication plans a Publish mutation of a kind for a topic.
func (s *step) planPublication(meta log.EntryMeta, p *publication, kind byte, body []byte) (*problem.Error, error) {
	switch kind {
	case catalog.PublishForget:
		return nil, s.forgetProducers(p, body)
	case catalog.PublishDelete:
		return s.deleteRecords(p, body)
	case catalog.PublishBatch, catalog.PublishMarker:
	default:
		return nil, fmt.Errorf("publish of unknown kind %d: %w", kind, row.ErrDamaged)
	}
	var err error
	p.batch = body
	if p.header, err = recordbatch.ReadHeader(body); err != nil || p.header.Records < 1 {
		return nil, fmt.Errorf("publish: %w", errors.Join(err, row.ErrDamaged))
	}
	if kind == catalog.PublishMarker {
		return s.planMarker(meta, p)
	}
	return s.planBatch(meta, p)
}

// topicStatePart is the number that a topic's state has among the step's parts.
const topicStatePart log.PartitionID = 1<<16 - 1

// topicPart returns the step's record of a topic's state or of a partition with batches.
func (s *step) topicPart(t *catalog.Table, id log.Partition) (*part, error) {
	if p := s.parts[id]; p != nil {
		return p, nil
	}
	next, err := s.m.End(id)
	if err != nil {
		return nil, err
	}
	p := &part{id: id, name: statekey.Producers(t.ID), next: next, made: s.m.Catalog().TableByID(t.ID) == nil}
	s.parts[id] = p
	return p, nil
}

// plan notes p, whose offsets are taken from now on. The mutations that follow in the batch see what
// it writes.
func (s *step) plan(p *publication, applied catalog.Applied) {
	for _, w := range p.writes {
		s.overlay.set(p.state.id, w.key, w.value)
	}
	s.publisher.planned = append(s.publisher.planned, *p)
	s.applied = append(s.applied, applied)
}

// planBatch appends a batch. Outside a transaction its records are rows at once.
func (s *step) planBatch(meta log.EntryMeta, p *publication) (*problem.Error, error) {
	at := p.parts[batchesPart]
	done := catalog.Applied{Done: true, Partition: at.id, Offset: at.next}
	batch := log.BatchAt{Partition: at.id.ID, Offset: at.next, Count: uint32(p.header.Records)}
	if p.header.ProducerID >= 0 {
		producer, err := s.producer(p, p.header.ProducerID)
		if err != nil {
			return nil, err
		}
		first, refused := producer.admit(p.table, &p.header, p.origin, at.next, meta.Timestamp)
		if refused != nil {
			if refused.Code == UnverifiedRetry {
				s.publisher.sentAt = first
			}
			return refused, nil
		}
		if first != at.next { // sent twice
			s.applied = append(s.applied, catalog.Applied{Done: true, Partition: at.id, Offset: first})
			return nil, nil
		}
		if p.header.Transactional {
			producer.hold(p, batch, recordbatch.SentSize(p.batch))
		}
		producer.used = meta.Timestamp
		p.set(producerKey(at.id.ID, p.header.ProducerID), producer.append(nil))
	}
	at.next += log.Offset(batch.Count)
	if !p.header.Transactional {
		p.rows = append(p.rows, batch)
		p.parts[rowsPart].next += log.Offset(batch.Count)
	}
	p.at = done.Offset
	s.plan(p, done)
	return nil, nil
}

// rollbackTopics gives back the offsets of a batch that is refused.
func (s *step) rollbackTopics() {
	for i := len(s.publisher.planned) - 1; i >= 0; i-- {
		p := &s.publisher.planned[i]
		for j, at := range p.parts {
			if at != nil {
				at.next = p.before[j]
			}
		}
	}
	s.publisher.planned, s.publisher.sent = s.publisher.planned[:0], nil
}

// writeTopics does what is planned.
func (s *step) writeTopics(meta log.EntryMeta, out log.Appender) error {
	for i := range s.publisher.planned {
		p := &s.publisher.planned[i]
		if p.batch != nil {
			if got := out.AppendBatch(p.parts[batchesPart].id, uint32(p.header.Records), p.batch); got != p.at {
				return errUnequalEnds(meta, p.parts[batchesPart].id, got, p.at)
			}
		}
		next := p.before[rowsPart]
		for _, b := range p.rows {
			if got := out.AppendUnpacked(p.parts[rowsPart].id, b); got != next {
				return errUnequalEnds(meta, p.parts[rowsPart].id, got, next)
			}
			next += log.Offset(b.Count)
		}
		for _, w := range p.writes {
			if kind := w.key[0]; kind == topicDeleted || kind == topicOpen {
				s.publisher.bounds = append(s.publisher.bounds, bound{p.parts[batchesPart].id, kind})
			}
			if w.value == nil {
				s.batch.Delete(p.state.name, w.key)
			} else {
				s.batch.Put(p.state.name, w.key, w.value)
			}
		}
	}
	clear(s.publisher.planned)
	s.publisher.planned = s.publisher.planned[:0]
	return nil
}

func errUnequalEnds(meta log.EntryMeta, p log.Partition, got, want log.Offset) error {
	return fmt.Errorf("entry %d: the log gave offset %d of table %d, partition %d where the state expects %d", meta.Index, got, p.Table, p.ID, want)
}

// The first bytes of keys in a topic's state.
const (
	topicProducer  = 'p' // + partition (2), producer (8)
	topicHeld      = 'h' // + partition (2), producer (8), number (4): a batch of an open transaction
	topicOpen      = 'o' // + partition (2), first offset (8): an open transaction
	topicAborted   = 'a' // + partition (2), offset of the marker (8): one that was aborted
	topicCommitted = 'c' // the same for one that was committed
	topicDeleted   = 'd' // + partition (2), 0 (8): where its records begin that were not deleted
)

func producerKey(p log.PartitionID, id int64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{topicProducer}, uint16(p)), uint64(id))
}

func heldKey(p log.PartitionID, id int64, n uint32) []byte {
	key := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{topicHeld}, uint16(p)), uint64(id))
	return binary.BigEndian.AppendUint32(key, n)
}

func openKey(p log.PartitionID, first log.Offset) []byte { return offsetKey(topicOpen, p, first) }

func endedKey(p log.PartitionID, marker log.Offset, commit bool) []byte {
	if commit {
		return offsetKey(topicCommitted, p, marker)
	}
	return offsetKey(topicAborted, p, marker)
}

func offsetKey(kind byte, p log.PartitionID, o log.Offset) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{kind}, uint16(p)), uint64(o))
}

// forgetProducers plans to delete what is known of producers that have been idle since a time, and
// of transactions that ended.
func (s *step) forgetProducers(p *publication, encoded []byte) error {
	d := codec.Decoder{Src: encoded}
	since := d.Varint()
	for len(d.Src) > 0 {
		key := d.Bytes()
		if d.Bad || len(key) == 0 {
			return fmt.Errorf("publish: keys to forget: %w", row.ErrDamaged)
		}
		if key[0] == topicProducer {
			raw, err := s.read(p.state, key)
			if err != nil {
				return err
			}
			if state, err := decodeProducer(raw); err != nil || state.open || state.used >= since {
				continue
			}
		} else if key[0] != topicAborted && key[0] != topicCommitted {
			continue
		}
		p.set(key, nil)
	}
	applied := catalog.Applied{}
	if at := p.parts[batchesPart]; at != nil {
		applied = catalog.Applied{Done: true, Partition: at.id, Offset: at.next}
	}
	s.plan(p, applied)
	return nil
}

// deleteRecords plans where a partition begins for consumers. It never goes back.
func (s *step) deleteRecords(p *publication, encoded []byte) (*problem.Error, error) {
	at := p.parts[batchesPart]
	d := codec.Decoder{Src: encoded}
	before := log.Offset(d.Uvarint())
	if d.Bad {
		return nil, fmt.Errorf("publish: records to delete: %w", row.ErrDamaged)
	}
	if before > at.next {
		return problem.New(problem.OutOfRange, "offset %d lies behind the end of the partition, which is %d", before, at.next), nil
	}
	key := offsetKey(topicDeleted, at.id.ID, 0)
	raw, err := s.read(p.state, key)
	if err != nil {
		return nil, err
	}
	if old := (&codec.Decoder{Src: raw}); raw == nil || log.Offset(old.Uvarint()) < before {
		p.set(key, binary.AppendUvarint(nil, uint64(before)))
	}
	s.plan(p, catalog.Applied{Done: true, Partition: at.id, Offset: before})
	return nil, nil
}

// topicEntries calls f for what a topic's state has of a kind for a partition, from an offset on.
func (m *Materializer) topicEntries(p log.Partition, kind byte, from log.Offset, f func(e storage.Entry) (more bool, err error)) error {
	g := m.groupOf(p)
	backend, _, err := g.now()
	if err != nil {
		return err
	}
	end := offsetKey(kind, p.ID+1, 0)
	for e, err := range backend.Scan(statekey.Producers(p.Table), storage.Range{Start: offsetKey(kind, p.ID, from), End: end}) {
		if errors.Is(err, storage.ErrNoPartition) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the transactions of table %d: %w", p.Table, err)
		}
		if more, err := f(e); err != nil || !more {
			return err
		}
	}
	return nil
}
