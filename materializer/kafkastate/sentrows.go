package kafkastate

import (
	"fmt"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Kafka clients can also write rows to SQL tables. The batch of mutations then identifies the
// producer's record batch, so that duplicates are written once and gaps are detected. The producer
// state is the same as for topics; see producer.go.

// tableWrite is the producer state of a SQL table that is written if the current batch is accepted.
type tableWrite struct {
	state    *apply.Partition
	key      []byte
	producer *producerState
	named    log.Partition // the partition that the producer named
	place    int           // position of the mutation; -1 for an outcome
}

// noOffset is the offset reported for rows that are not consecutive in the partition that their
// producer named.
const noOffset = ^log.Offset(0)

// planTableWrite plans a Publish mutation for a SQL table.
func (f *feature) planTableWrite(meta log.EntryMeta, t *catalog.Table, at log.Partition, origin *mutation.Origin, raw []byte) (*problem.Error, error) {
	number := at.ID - log.FirstBatches
	if at.ID < log.FirstBatches || int(number) >= t.Partitions {
		return problem.New(problem.BadRequest, "%s has no partition %d", t.QualifiedName(), number), nil
	}
	state, err := f.producersPart(t)
	if err != nil {
		return nil, err
	}
	if raw[0] == mutation.PublishForget {
		return nil, f.expireProducers(&publication{table: t, state: state}, raw[1:])
	}
	header, err := recordbatch.ReadHeader(raw[1:])
	if err != nil || header.Records < 1 || header.ProducerID < 0 {
		return nil, fmt.Errorf("numbers of a producer: %w", row.ErrDamaged)
	}
	sent := tableWrite{state: state, key: producerKey(at.ID, header.ProducerID), place: -1}
	if sent.producer, err = f.readProducer(sent.state, sent.key); err != nil {
		return nil, err
	}
	var refused *problem.Error
	switch commit, isMarker := recordbatch.Commits(raw[1:]); {
	case raw[0] == mutation.PublishRows && len(f.sent) == 0:
		sent.named, sent.place = log.Partition{Table: t.ID, ID: number}, len(f.step.Applied())
		refused = f.admitRows(meta, t, sent.producer, &header, origin)
	case raw[0] == mutation.PublishOutcome && origin != nil && isMarker:
		refused = sent.producer.decide(header.ProducerEpoch, origin.Transaction, commit)
	default:
		return nil, fmt.Errorf("publish of kind %d to a table: %w", raw[0], row.ErrDamaged)
	}
	if refused != nil {
		return refused, nil
	}
	sent.producer.lastUsed = meta.Timestamp
	f.sent = append(f.sent, sent)
	f.step.Report(mutation.Applied{})
	return nil, nil
}

// admitRows checks the sequence numbers of the rows that follow.
func (f *feature) admitRows(meta log.EntryMeta, t *catalog.Table, producer *producerState, h *recordbatch.Header, o *mutation.Origin) *problem.Error {
	const next = noOffset - 1
	first, refused := producer.admit(t, h, o, next, meta.Timestamp)
	if refused == nil && first != next {
		f.duplicateAt = first
		return problem.New(SentBefore, "the rows were written before")
	}
	return refused
}

// producersPart returns the storage partition for the producers of a SQL table. Most tables have no
// producers, so it is created on first use.
func (f *feature) producersPart(t *catalog.Table) (*apply.Partition, error) {
	p, err := f.step.OptionalPartition(log.Partition{Table: t.ID, ID: topicStatePart}, statekey.Producers(t.ID))
	if err != nil {
		return nil, fmt.Errorf("look for producers of %s: %w", t.QualifiedName(), err)
	}
	return p, nil
}

// writeProducers stores the state of the producers, including the offset that each is told.
func (f *feature) writeProducers() {
	for _, sent := range f.sent {
		if sent.place >= 0 {
			sent.producer.sent[len(sent.producer.sent)-1].offset = OffsetIn(sent.named, f.step.Applied()[sent.place+1:])
		}
		if sent.state.New {
			f.step.Batch().CreatePartition(sent.state.Name)
		}
		value := sent.producer.append(nil)
		f.step.Stage(sent.state, sent.key, value)
		f.step.Batch().Put(sent.state.Name, sent.key, value)
	}
	f.sent = nil
}

// OffsetIn returns the offset of a batch's first change if all its changes are consecutive in p,
// because Kafka clients derive the other offsets from the first. Otherwise it returns -1.
func OffsetIn(p log.Partition, applied []mutation.Applied) log.Offset {
	for i, a := range applied {
		if !a.Done || a.Partition != p || a.Offset != applied[0].Offset+log.Offset(i) {
			return noOffset
		}
	}
	if len(applied) == 0 {
		return noOffset
	}
	return applied[0].Offset
}

// dropProducers removes the producer state of a dropped SQL table, if it has any.
func (f *feature) dropProducers(t *catalog.Table) {
	if t.Topic == nil && f.step.Holds(log.Partition{Table: t.ID}) {
		f.step.DropOptionalPartition(log.Partition{Table: t.ID, ID: topicStatePart}, statekey.Producers(t.ID))
	}
}
