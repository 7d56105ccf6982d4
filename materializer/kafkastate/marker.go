package kafkastate

import (
	"fmt"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// ReleaseBytes limits how much of a transaction becomes readable in one step, because row readers
// receive each step as a whole.
const ReleaseBytes = 8 << 20

// planMarker ends a transaction. A repeated marker finds no open transaction and only fences the
// producer. A marker with the Origin of an earlier transaction has no effect.
func (f *feature) planMarker(meta log.EntryMeta, p *publication) (*problem.Error, error) {
	at, id := p.parts[batchesPart], p.header.ProducerID
	producer, err := f.producer(p, id)
	if err != nil {
		return nil, err
	}
	done := mutation.Applied{Done: true, Partition: at.ID, Offset: at.Next}
	if p.origin != nil && producer.isPast(p.header.ProducerEpoch, p.origin.Transaction) {
		f.step.Report(done)
		return nil, nil
	}
	if p.header.ProducerEpoch < producer.epoch {
		return errFenced(p.header.ProducerEpoch, producer.epoch), nil
	}
	commit, ok := recordbatch.Commits(p.batch)
	if !ok {
		return nil, fmt.Errorf("publish: no marker: %w", row.ErrDamaged)
	}
	producer.fence(p.header.ProducerEpoch)
	if p.origin != nil {
		producer.end(p.header.ProducerEpoch, p.origin.Transaction, commit)
	}
	producer.lastUsed = meta.Timestamp
	batch := p.batch
	p.batch = nil
	if producer.open {
		if commit {
			err = f.release(p, producer)
		} else {
			err = f.discard(p, producer)
		}
		if err != nil {
			return nil, err
		}
		if producer.released == producer.held {
			p.batch, p.at = batch, at.Next
			at.Next++
			p.set(openKey(at.ID.ID, producer.first), nil)
			p.set(endedKey(at.ID.ID, p.at, commit), appendEnded(nil, id, producer.first))
			producer.open, producer.first, producer.held, producer.released = false, 0, 0, 0
		} else {
			done = mutation.Applied{}
		}
	}
	p.set(producerKey(at.ID.ID, id), producer.append(nil))
	f.plan(p, done)
	return nil, nil
}

// release makes the next pending batches of a transaction readable as rows.
func (f *feature) release(p *publication, producer *producerState) error {
	at := p.parts[batchesPart]
	for bytes := 0; producer.released < producer.held && bytes < ReleaseBytes; producer.released++ {
		key := heldKey(at.ID.ID, p.header.ProducerID, producer.released)
		raw, err := f.step.Read(p.state, key)
		if err != nil {
			return err
		}
		d := codec.Decoder{Src: raw}
		held := log.BatchAt{Partition: at.ID.ID, Offset: log.Offset(d.Uvarint()), Count: d.Uint32()}
		bytes += int(d.Uvarint())
		if d.Bad {
			return fmt.Errorf("batch of a transaction in table %d, partition %d: %w", at.ID.Table, at.ID.ID, row.ErrDamaged)
		}
		p.rows = append(p.rows, held)
		p.parts[rowsPart].Next += log.Offset(held.Count)
		p.set(key, nil)
	}
	return nil
}

// discard drops the pending batches of a transaction.
func (f *feature) discard(p *publication, producer *producerState) error {
	for ; producer.released < producer.held; producer.released++ {
		p.set(heldKey(p.parts[batchesPart].ID.ID, p.header.ProducerID, producer.released), nil)
	}
	return nil
}
