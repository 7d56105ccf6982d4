package kafkastate

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// producerState is the state of an idempotent producer in one partition. It is used to detect
// duplicate and out-of-order batches.
type producerState struct {
	epoch    int16
	lastUsed int64      // timestamp of the last batch or marker, microseconds
	open     bool       // a transaction is open in this partition
	first    log.Offset // first offset of the transaction
	held     uint32     // number of batches in the transaction
	// released counts the held batches that a commit has already made readable.
	released uint32

	transaction uint64             // the last Origin.Transaction of this epoch
	outcome     transactionOutcome // of that transaction

	namedBatches                // the last batches of this epoch
	others       []namedBatches // those sent to other topic names, least recently used first
}

// sentBatch is a batch that was appended.
type sentBatch struct {
	first, last int32 // sequence numbers of its records
	offset      log.Offset
	digest      uint32 // Origin.Digest
}

// checkRetry rejects a batch that has the sequence numbers of b, unless its digest shows that it is
// a retry of b.
func (b sentBatch) checkRetry(digest uint32) *problem.Error {
	switch {
	case digest == 0 || digest == b.digest:
		return nil
	case b.digest == 0:
		return problem.New(UnverifiedRetry, "it is unknown whether the batch was written: "+
			"an older release recorded a batch with the same sequence numbers")
	}
	return problem.New(DuplicateSequence,
		"a batch with other records has used the sequence numbers %d to %d", b.first, b.last)
}

// rememberedBatches is the maximum number of batches that a Kafka producer has in flight.
const rememberedBatches = 5

// producer reads the state of a producer in p's partition. It returns an initial state if there is
// none.
func (f *feature) producer(p *publication, id int64) (*producerState, error) {
	return f.readProducer(p.state, producerKey(p.parts[batchesPart].ID.ID, id))
}

func (f *feature) readProducer(at *apply.Partition, key []byte) (*producerState, error) {
	raw, err := f.step.Read(at, key)
	if err != nil {
		return nil, err
	}
	if raw == nil {
		return &producerState{epoch: -1}, nil
	}
	state, err := decodeProducer(raw)
	return &state, err
}

// IdleProducers is how long a topic or table retains the state of an idle producer.
const IdleProducers = 24 * time.Hour

// retainsProducer reports whether t is certain to have the state of a producer that has ever
// written to it, because the table or the producer is younger than IdleProducers. Producer IDs come
// from drafting.IDs.Snowflake.
func retainsProducer(t *catalog.Table, id, now int64) bool {
	return now-max(drafting.SnowflakeTime(id), t.Created) < IdleProducers.Microseconds()
}

// newProducer replaces retainsProducer for entries without an Origin.
func newProducer(t *catalog.Table, id, now int64) bool {
	made := drafting.SnowflakeTime(id)
	return made > t.Created && max(now-made, made-now) < IdleProducers.Microseconds()
}

// admit validates and records a batch for t that would get the offset next at the time now. It
// returns the offset of the batch, which is the original offset for a duplicate.
func (s *producerState) admit(t *catalog.Table, h *recordbatch.Header, o *mutation.Origin, next log.Offset, now int64) (log.Offset, *problem.Error) {
	if o == nil {
		return s.accept(h, 0, next, newProducer(t, h.ProducerID, now))
	}
	outside := s.checkTransaction(h, o)
	if o.Name.Hash != 0 {
		s.useName(h, o)
	}
	fromZero := !o.Resumes && (s.epoch >= 0 || next == 0 || retainsProducer(t, h.ProducerID, now))
	first, refused := s.accept(h, o.Digest, next, fromZero)
	if refused = cmp.Or(refused, outside); refused == nil && h.Transactional {
		s.transaction, s.outcome = o.Transaction, undecided
	}
	return first, refused
}

// accept checks the epoch and the sequence numbers for admit. With fromZero, the first batch of an
// epoch must have sequence number 0, because its predecessor may be delayed or lost with a node.
func (s *producerState) accept(h *recordbatch.Header, digest uint32, next log.Offset, fromZero bool) (log.Offset, *problem.Error) {
	if h.ProducerEpoch < s.epoch {
		return 0, errFenced(h.ProducerEpoch, s.epoch)
	}
	last := sequenceAfter(h.BaseSequence, h.Records-1)
	known := s.epoch >= 0
	if h.ProducerEpoch > s.epoch {
		if known && h.BaseSequence != 0 {
			return 0, errOutOfSequence(h.BaseSequence, 0)
		}
		s.fence(h.ProducerEpoch)
	}
	for _, b := range s.sent {
		if b.first == h.BaseSequence && b.last == last {
			return b.offset, b.checkRetry(digest)
		}
	}
	n := len(s.sent)
	if n == 0 && fromZero && h.BaseSequence != 0 {
		return 0, errOutOfSequence(h.BaseSequence, 0)
	}
	// If the producer's state has expired, its next batch is assumed to be in sequence.
	if n > 0 {
		switch due := sequenceAfter(s.sent[n-1].last, 1); {
		case h.BaseSequence == due:
		case h.BaseSequence < due && due-h.BaseSequence < math.MaxInt32/2:
			return 0, problem.New(DuplicateSequence, "a batch begins with sequence number %d, is none of the last %d, and %d is due",
				h.BaseSequence, rememberedBatches, due)
		default:
			return 0, errOutOfSequence(h.BaseSequence, due)
		}
	}
	if len(s.sent) == rememberedBatches {
		s.sent = s.sent[1:]
	}
	s.sent = append(s.sent, sentBatch{first: h.BaseSequence, last: last, offset: next, digest: digest})
	return next, nil
}

// sequenceAfter adds n to a sequence number, which wraps to 0 after the highest value.
func sequenceAfter(s, n int32) int32 { return int32((int64(s) + int64(n)) & math.MaxInt32) }

// fence starts a new epoch if epoch is higher than the current one.
func (s *producerState) fence(epoch int16) {
	if epoch > s.epoch {
		s.epoch, s.sent, s.others, s.transaction, s.outcome = epoch, nil, nil, 0, undecided
	}
}

// hold withholds a batch from row readers until its transaction commits.
func (s *producerState) hold(p *publication, b log.BatchAt, size int) {
	if !s.open {
		s.open, s.first = true, b.Offset
		p.set(openKey(b.Partition, b.Offset), binary.BigEndian.AppendUint64(nil, uint64(p.header.ProducerID)))
	}
	value := binary.AppendUvarint(nil, uint64(b.Offset))
	value = binary.AppendUvarint(value, uint64(b.Count))
	value = binary.AppendUvarint(value, uint64(size))
	p.set(heldKey(b.Partition, p.header.ProducerID, s.held), value)
	s.held++
}

func errFenced(epoch, newer int16) *problem.Error {
	return problem.New(ProducerFenced, "the producer has epoch %d, and another one with epoch %d has taken over", epoch, newer)
}

func errOutOfSequence(got, due int32) *problem.Error {
	return problem.New(OutOfSequence, "a batch begins with sequence number %d where %d is due", got, due)
}

// append appends the encoding of s to dst. See materializer/FORMAT.md.
func (s *producerState) append(dst []byte) []byte {
	dst = binary.AppendVarint(dst, int64(s.epoch))
	dst = binary.AppendVarint(dst, s.lastUsed)
	open := byte(0)
	if s.open {
		open = 1
	}
	dst = binary.AppendUvarint(append(dst, open), uint64(s.first))
	dst = binary.AppendUvarint(dst, uint64(s.held))
	dst = binary.AppendUvarint(dst, uint64(s.released))
	dst = appendSent(dst, s.sent)
	named := s.name.Hash != 0
	if named || s.transaction != 0 || s.outcome != undecided {
		dst = append(binary.AppendUvarint(dst, s.transaction), byte(s.outcome))
	}
	if named {
		dst = s.appendDigests(s.appendNames(dst))
	}
	return dst
}

func appendSent(dst []byte, sent []sentBatch) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(sent)))
	for _, b := range sent {
		dst = binary.AppendUvarint(dst, uint64(b.first))
		dst = binary.AppendUvarint(dst, uint64(b.last))
		dst = binary.AppendUvarint(dst, uint64(b.offset))
	}
	return dst
}

func decodeSent(d *codec.Decoder) (sent []sentBatch) {
	for range d.Count(3) {
		first, last := int32(d.UpTo(math.MaxInt32)), int32(d.UpTo(math.MaxInt32))
		sent = append(sent, sentBatch{first: first, last: last, offset: log.Offset(d.Uvarint())})
	}
	return sent
}

func decodeProducer(raw []byte) (producerState, error) {
	d := codec.Decoder{Src: raw}
	s := producerState{epoch: int16(d.Varint()), lastUsed: d.Varint(), open: d.Byte() != 0, first: log.Offset(d.Uvarint()), held: d.Uint32(), released: d.Uint32()}
	s.sent = decodeSent(&d)
	if len(d.Src) > 0 {
		s.transaction, s.outcome = d.Uvarint(), transactionOutcome(d.UpTo(uint64(committed)))
	}
	if len(d.Src) > 0 {
		s.decodeNames(&d)
	}
	if len(d.Src) > 0 {
		s.eachBatch(func(b *sentBatch) { b.digest = d.Uint32() })
	}
	if d.Bad || len(d.Src) > 0 {
		return producerState{}, row.ErrDamaged
	}
	return s, nil
}

// transactionOutcome is how a transaction ended in a partition. The numbers are stored.
type transactionOutcome uint8

const (
	undecided transactionOutcome = iota
	aborted
	committed
)

// hasEnded reports whether s knows that a transaction of the producer has ended.
func (s *producerState) hasEnded(epoch int16, transaction uint64) bool {
	return s.isPast(epoch, transaction) ||
		epoch == s.epoch && transaction == s.transaction && s.outcome != undecided
}

// isPast reports whether s has seen a later epoch or a later transaction.
func (s *producerState) isPast(epoch int16, transaction uint64) bool {
	return epoch < s.epoch || epoch == s.epoch && transaction < s.transaction
}

// end records the outcome of a transaction.
func (s *producerState) end(epoch int16, transaction uint64, commit bool) {
	s.fence(epoch)
	if s.transaction, s.outcome = transaction, aborted; commit {
		s.outcome = committed
	}
}

// checkTransaction rejects a batch that is inconsistent with the producer's transaction in the
// partition.
func (s *producerState) checkTransaction(h *recordbatch.Header, o *mutation.Origin) *problem.Error {
	switch {
	case h.Transactional && s.hasEnded(h.ProducerEpoch, o.Transaction):
		return problem.New(OutsideTransaction, "the transaction of the batch has ended")
	case !s.open:
		return nil
	case !h.Transactional || h.ProducerEpoch != s.epoch || o.Transaction != s.transaction:
		return problem.New(OutsideTransaction, "the batch is not part of its producer's open transaction")
	}
	return nil
}

// decide records the outcome of a transaction, unless it already has one.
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
