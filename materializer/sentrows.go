package materializer

import (
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
)

// Kafka clients write rows of SQL's tables too. The batch that has the rows then says which batch of
// the producer they were, so that one that is sent twice is written once, and none is left out. What
// is known of producers is kept as for topics; see producer.go.

// SentBefore refuses a batch of rows that its producer has sent twice. The Refusal has the offset of
// the first time as its Version, which is -1 if no offset was told.
const SentBefore problem.Code = "sent_before"

// sentRows is what is noted of a producer once the batch at work is accepted.
type sentRows struct {
	state    *part
	key      []byte
	producer *producerState
	named    log.Partition // that the producer has named
	place    int           // of the mutation; -1 for an outcome
}

// noOffset stands for that of rows which do not lie one behind the other where their producer
// believes them to be.
const noOffset = ^log.Offset(0)

// takeRows plans a Publish mutation for a table of SQL.
func (s *step) takeRows(meta log.EntryMeta, t *catalog.Table, at log.Partition, origin *catalog.Origin, raw []byte) (*problem.Error, error) {
	number := at.ID - log.FirstBatches
	if at.ID < log.FirstBatches || int(number) >= t.Partitions {
		return problem.New(problem.BadRequest, "%s has no partition %d", t.QualifiedName(), number), nil
	}
	state, err := s.producersPart(t)
	if err != nil {
		return nil, err
	}
	if raw[0] == catalog.PublishForget {
		return nil, s.forgetProducers(&publication{table: t, state: state}, raw[1:])
	}
	header, err := recordbatch.ReadHeader(raw[1:])
	if err != nil || header.Records < 1 || header.ProducerID < 0 {
		return nil, fmt.Errorf("numbers of a producer: %w", row.ErrDamaged)
	}
	sent := sentRows{state: state, key: producerKey(at.ID, header.ProducerID), place: -1}
	if sent.producer, err = s.readProducer(sent.state, sent.key); err != nil {
		return nil, err
	}
	var refused *problem.Error
	switch commit, isMarker := recordbatch.Commits(raw[1:]); {
	case raw[0] == catalog.PublishRows && len(s.publisher.sent) == 0:
		sent.named, sent.place = log.Partition{Table: t.ID, ID: number}, len(s.applied)
		refused = s.admitRows(meta, t, sent.producer, &header, origin)
	case raw[0] == catalog.PublishOutcome && origin != nil && isMarker:
		refused = sent.producer.decide(header.ProducerEpoch, origin.Transaction, commit)
	default:
		return nil, fmt.Errorf("publish of kind %d to a table: %w", raw[0], row.ErrDamaged)
	}
	if refused != nil {
		return refused, nil
	}
	sent.producer.used = meta.Timestamp
	s.publisher.sent = append(s.publisher.sent, sent)
	s.applied = append(s.applied, catalog.Applied{})
	return nil, nil
}

// admitRows checks the sequence numbers of the rows that follow.
func (s *step) admitRows(meta log.EntryMeta, t *catalog.Table, producer *producerState, h *recordbatch.Header, o *catalog.Origin) *problem.Error {
	const next = noOffset - 1
	first, refused := producer.admit(t, h, o, next, meta.Timestamp)
	if refused == nil && first != next {
		s.publisher.sentAt = first
		return problem.New(SentBefore, "the rows were written before")
	}
	return refused
}

// decide records the outcome of a transaction, unless it has one.
func (s *producerState) decide(epoch int16, transaction uint64, commit bool) *problem.Error {
	switch {
	case !s.hasEnded(epoch, transaction):
		s.end(epoch, transaction, commit)
		return nil
	case !s.isPast(epoch, transaction) && s.outcome == committed:
		return problem.New(CommittedBefore, "the transaction has committed")
	}
	return problem.New(AbortedBefore, "the transaction was aborted, or a later one has ended")
}

// producersPart returns the step's record of where a table keeps what it knows of producers. Most
// tables have none: it is made for the first.
func (s *step) producersPart(t *catalog.Table) (*part, error) {
	id := log.Partition{Table: t.ID, ID: topicStatePart}
	if p := s.parts[id]; p != nil {
		return p, nil
	}
	exists, err := s.m.backend.PartitionExists(statekey.Producers(t.ID))
	if err != nil {
		return nil, fmt.Errorf("look for producers of %s: %w", t.QualifiedName(), err)
	}
	p := &part{id: id, name: statekey.Producers(t.ID), made: !exists}
	s.parts[id] = p
	return p, nil
}

// writeSent notes what a producer has sent, with the offset that it is told.
func (s *step) writeSent() {
	for _, sent := range s.publisher.sent {
		if sent.place >= 0 {
			sent.producer.sent[len(sent.producer.sent)-1].offset = OffsetIn(sent.named, s.applied[sent.place+1:])
		}
		if sent.state.made {
			s.batch.CreatePartition(sent.state.name)
		}
		s.write(sent.state, sent.key, sent.producer.append(nil))
	}
	s.publisher.sent = nil
}

// OffsetIn returns the offset of the first of the changes that a batch made, if all of them lie one
// behind the other in p: Kafka's clients count on from the first. Otherwise it is -1.
func OffsetIn(p log.Partition, applied []catalog.Applied) log.Offset {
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

// dropProducers forgets the producers of a table that is dropped, if it has any.
func (s *step) dropProducers(t *catalog.Table) {
	if t.Topic != nil || !s.m.holds(log.Partition{Table: t.ID}) {
		return
	}
	made := s.parts[log.Partition{Table: t.ID, ID: topicStatePart}] != nil
	if exists, err := s.m.backend.PartitionExists(statekey.Producers(t.ID)); made || exists || err != nil {
		s.batch.DropPartition(statekey.Producers(t.ID))
	}
}
