package kafkastate

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// publication is the planned effect of a Publish mutation, which is written if its batch is
// accepted.
type publication struct {
	table  *catalog.Table
	state  *apply.Partition // the producer state
	parts  [2]*apply.Partition
	before [2]log.Offset // end offsets of parts before the mutation
	batch  []byte        // nil: none
	header recordbatch.Header
	origin *mutation.Origin // nil: none
	at     log.Offset
	rows   []log.BatchAt // batches that become readable as rows
	writes []stateWrite
}

// stateWrite sets a key in the producer state. A nil value deletes the key.
type stateWrite struct{ key, value []byte }

// The indexes of publication.parts.
const (
	batchesPart = iota
	rowsPart
)

func (p *publication) set(key, value []byte) { p.writes = append(p.writes, stateWrite{key, value}) }

// publish plans a Publish mutation.
func (f *feature) publish(meta log.EntryMeta, t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	origin, row, err := mutation.CutOrigin(m.Row)
	if err != nil {
		return nil, err
	}
	if t.Topic == nil {
		return f.planTableWrite(meta, t, m.Partition, origin, row)
	}
	number := int(m.Partition.ID) - int(log.FirstBatches)
	if number < 0 || number >= t.Topic.Partitions {
		return problem.New(problem.BadRequest, "%s has no partition %d for batches", t.QualifiedName(), number), nil
	}
	p := publication{table: t, origin: origin}
	if p.state, err = f.step.Partition(t, log.Partition{Table: t.ID, ID: topicStatePart}); err != nil {
		return nil, err
	}
	if p.parts[batchesPart], err = f.step.Partition(t, m.Partition); err != nil {
		return nil, err
	}
	if p.parts[rowsPart], err = f.step.Partition(t, t.RowsOf(m.Partition)); err != nil {
		return nil, err
	}
	p.before = [2]log.Offset{p.parts[batchesPart].Next, p.parts[rowsPart].Next}
	return f.planPublication(meta, &p, row[0], row[1:])
}

// planPublication plans a Publish mutation of the given kind for a topic.
func (f *feature) planPublication(meta log.EntryMeta, p *publication, kind byte, body []byte) (*problem.Error, error) {
	switch kind {
	case mutation.PublishForget:
		return nil, f.expireProducers(p, body)
	case mutation.PublishDelete:
		return f.deleteRecords(p, body)
	case mutation.PublishBatch, mutation.PublishMarker:
	default:
		return nil, fmt.Errorf("publish of unknown kind %d: %w", kind, row.ErrDamaged)
	}
	var err error
	p.batch = body
	if p.header, err = recordbatch.ReadHeader(body); err != nil || p.header.Records < 1 {
		return nil, fmt.Errorf("publish: %w", errors.Join(err, row.ErrDamaged))
	}
	if kind == mutation.PublishMarker {
		return f.planMarker(meta, p)
	}
	return f.planBatch(meta, p)
}

// topicStatePart is the partition ID that identifies a table's producer state within a step.
const topicStatePart log.PartitionID = 1<<16 - 1

// plan records p, whose offsets are reserved from now on. Later mutations in the batch see its
// writes.
func (f *feature) plan(p *publication, applied mutation.Applied) {
	for _, w := range p.writes {
		f.step.Stage(p.state, w.key, w.value)
	}
	f.planned = append(f.planned, *p)
	f.step.Report(applied)
}

// planBatch plans to append a record batch. Outside a transaction, its records become rows
// immediately.
func (f *feature) planBatch(meta log.EntryMeta, p *publication) (*problem.Error, error) {
	at := p.parts[batchesPart]
	done := mutation.Applied{Done: true, Partition: at.ID, Offset: at.Next}
	batch := log.BatchAt{Partition: at.ID.ID, Offset: at.Next, Count: uint32(p.header.Records)}
	if p.header.ProducerID >= 0 {
		producer, err := f.producer(p, p.header.ProducerID)
		if err != nil {
			return nil, err
		}
		first, refused := producer.admit(p.table, &p.header, p.origin, at.Next, meta.Timestamp)
		if refused != nil {
			if refused.Code == UnverifiedRetry {
				f.duplicateAt = first
			}
			return refused, nil
		}
		if first != at.Next { // a duplicate
			f.step.Report(mutation.Applied{Done: true, Partition: at.ID, Offset: first})
			return nil, nil
		}
		if p.header.Transactional {
			producer.hold(p, batch, recordbatch.SentSize(p.batch))
		}
		producer.lastUsed = meta.Timestamp
		p.set(producerKey(at.ID.ID, p.header.ProducerID), producer.append(nil))
	}
	at.Next += log.Offset(batch.Count)
	if !p.header.Transactional {
		p.rows = append(p.rows, batch)
		p.parts[rowsPart].Next += log.Offset(batch.Count)
	}
	p.at = done.Offset
	f.plan(p, done)
	return nil, nil
}

// writeTopics writes the planned publications.
func (f *feature) writeTopics(meta log.EntryMeta, out log.Appender) error {
	for i := range f.planned {
		p := &f.planned[i]
		if p.batch != nil {
			if got := out.AppendBatch(p.parts[batchesPart].ID, uint32(p.header.Records), p.batch); got != p.at {
				return errUnequalEnds(meta, p.parts[batchesPart].ID, got, p.at)
			}
		}
		next := p.before[rowsPart]
		for _, b := range p.rows {
			if got := out.AppendUnpacked(p.parts[rowsPart].ID, b); got != next {
				return errUnequalEnds(meta, p.parts[rowsPart].ID, got, next)
			}
			next += log.Offset(b.Count)
		}
		for _, w := range p.writes {
			if kind := w.key[0]; kind == topicDeleted || kind == topicOpen {
				f.moved(Bound{p.parts[batchesPart].ID, kind})
			}
			if w.value == nil {
				f.step.Batch().Delete(p.state.Name, w.key)
			} else {
				f.step.Batch().Put(p.state.Name, w.key, w.value)
			}
		}
	}
	clear(f.planned)
	f.planned = f.planned[:0]
	return nil
}

func errUnequalEnds(meta log.EntryMeta, p log.Partition, got, want log.Offset) error {
	return fmt.Errorf("entry %d: the log gave offset %d of table %d, partition %d where the state expects %d", meta.Index, got, p.Table, p.ID, want)
}

// expireProducers plans to delete the state of ended transactions, and of producers that have been
// idle since the encoded time.
func (f *feature) expireProducers(p *publication, encoded []byte) error {
	d := codec.Decoder{Src: encoded}
	since := d.Varint()
	for len(d.Src) > 0 {
		key := d.Bytes()
		if d.Bad || len(key) == 0 {
			return fmt.Errorf("publish: keys to forget: %w", row.ErrDamaged)
		}
		if key[0] == topicProducer {
			raw, err := f.step.Read(p.state, key)
			if err != nil {
				return err
			}
			if state, err := decodeProducer(raw); err != nil || state.open || state.lastUsed >= since {
				continue
			}
		} else if key[0] != topicAborted && key[0] != topicCommitted {
			continue
		}
		p.set(key, nil)
	}
	applied := mutation.Applied{}
	if at := p.parts[batchesPart]; at != nil {
		applied = mutation.Applied{Done: true, Partition: at.ID, Offset: at.Next}
	}
	f.plan(p, applied)
	return nil
}

// deleteRecords plans to advance the offset at which a partition starts for consumers. The offset
// never decreases.
func (f *feature) deleteRecords(p *publication, encoded []byte) (*problem.Error, error) {
	at := p.parts[batchesPart]
	d := codec.Decoder{Src: encoded}
	before := log.Offset(d.Uvarint())
	if d.Bad {
		return nil, fmt.Errorf("publish: records to delete: %w", row.ErrDamaged)
	}
	if before > at.Next {
		return problem.New(problem.OutOfRange, "offset %d lies behind the end of the partition, which is %d", before, at.Next), nil
	}
	key := offsetKey(topicDeleted, at.ID.ID, 0)
	raw, err := f.step.Read(p.state, key)
	if err != nil {
		return nil, err
	}
	if old := (&codec.Decoder{Src: raw}); raw == nil || log.Offset(old.Uvarint()) < before {
		p.set(key, binary.AppendUvarint(nil, uint64(before)))
	}
	f.plan(p, mutation.Applied{Done: true, Partition: at.ID, Offset: before})
	return nil, nil
}
