package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/rowrecord"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/rejection/survey"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// rowWrite is a batch of a producer whose records are rows of a table of SQL. All of them are written
// in one step, or none.
type rowWrite struct {
	*produced

	batch      mutation.Batch
	records    []int // by mutation, the place of its record; the first may have none, which is -1
	bad        badRecords
	diverted   int    // of the bad records, those that the topic of dead letters has
	divertedTo string // the name of that topic

	// These are set if the batch was read from the hidden topic.
	decided  bool // its transaction commits, so bad records cannot be refused any more
	stagedAt log.Offset
	omitted  []int32 // the places of the records that draft skips, in order
}

// appendRows writes the batch to a table.
func (p *produced) appendRows(ctx context.Context) (int64, error) {
	h, err := p.checkHeader()
	if err != nil {
		return 0, err
	}
	p.header = h
	if err := p.turn.waitInLine(); err != nil { // generated values ascend with the records
		return 0, err
	}
	release, err := p.reserveDrafts(ctx)
	if err != nil {
		return 0, err
	}
	defer release()
	w := &rowWrite{produced: p}
	if h.Transactional {
		return -1, w.stage(ctx)
	}
	if err := w.checkNoTransaction(ctx); err != nil {
		return 0, err
	}
	w.batch.Fingerprint = mutation.Produced
	return w.write(ctx)
}

// draftBytes is the memory that a record takes as a mutation and its outcome, without its values.
const draftBytes = 400

// reserveDrafts waits for the memory of the batch's rows, which can be many times that of the request.
// It refuses a batch whose deadline has passed, before any work is spent on it.
func (p *produced) reserveDrafts(ctx context.Context) (release func(), err error) {
	if ctx.Err() != nil {
		return nil, errLate
	}
	rows := min(max(int(p.header.Records), 0), catalog.MaxUnpacked)
	bytes, gate := 2*len(p.part.Records)+rows*draftBytes, p.s.o.Drafts
	if gate == nil || admission.IsSmall(bytes) {
		return func() {}, nil
	}
	return func() { gate.Release(int64(bytes)) }, gate.Acquire(ctx, int64(bytes))
}

// write writes the rows, and puts the bad records aside or refuses the batch.
func (w *rowWrite) write(ctx context.Context) (int64, error) {
	if err := w.draft(ctx); err != nil {
		return 0, err
	}
	for {
		if err := w.checkRetry(ctx); err != nil {
			return w.firstOffset(err)
		}
		if err := w.divertBad(ctx); err != nil {
			return 0, err
		}
		offset, err := w.commit(ctx)
		if err == nil {
			return offset, nil
		}
		faults := []error{err}
		if w.topic.Table.Options.DeadLetters {
			faults = survey.Faults(context.WithoutCancel(ctx), err)
		}
		for _, fault := range slices.Backward(faults) { // a removal shifts the later mutations
			if !w.removeRefused(fault) {
				return offset, w.explainTrigger(fault)
			}
		}
	}
}

// explainTrigger makes the failure of a trigger final. A client would take a table that the trigger
// misses for a missing topic, and retry.
func (w *rowWrite) explainTrigger(err error) error {
	p, c := problem.As(err), w.s.o.Materializer.Catalog()
	final := []problem.Code{problem.UnknownTable, problem.UnknownNamespace, problem.UnknownColumn, problem.UnknownFunction, problem.Raised}
	if p == nil || !slices.Contains(final, p.Code) || c.TableByID(w.topic.Table.ID) == nil || !drafting.NeedsTriggers(c, w.batch.Mutations) {
		return err
	}
	w.s.o.Logger.Warn("kafka: a trigger or a default failed", "topic", w.topic.Name, "error", err)
	return errcode.New(errcode.InvalidRecord, "a trigger or a default failed: "+p.Message)
}

// checkRetry returns SentBefore if a batch with bad records was already written. The table may have
// changed since, and its rows must then be neither refused nor made dead letters.
func (w *rowWrite) checkRetry(ctx context.Context) error {
	if len(w.bad) == 0 || w.diverted > 0 || w.header.ProducerID < 0 || w.header.Transactional {
		return nil
	}
	if code := w.s.o.Node.CatchUp(ctx, w.topic.Table.ID); code != errcode.None { // it may have been written through another node
		return errcode.New(code, "")
	}
	b := &mutation.Batch{Mutations: []mutation.Mutation{w.sequences()}}
	_, err := w.s.o.Materializer.Preview(b, clock.Micros(w.s.o.Clock))
	repeats := problem.Is(err, kafkastate.SentBefore) || problem.Is(err, kafkastate.UnverifiedRetry)
	if _, refused := errors.AsType[*rejection.Refusal](err); refused && !repeats {
		return nil // the batch may follow one that is still being written
	}
	return err
}

// sequences returns the mutation that checks and records the producer's sequence numbers.
func (w *rowWrite) sequences() mutation.Mutation {
	return kafkarecord.RowsSent(w.topic.Table, w.part.Partition, w.part.Records).WithOrigin(w.origin(0))
}

// firstOffset turns the refusal of a batch that was written before into the answer that it got then.
// A batch with dead letters has no offset, because its rows are not at the places of its records.
func (w *rowWrite) firstOffset(err error) (int64, error) {
	first, ok := errors.AsType[*rejection.Refusal](err)
	switch {
	case !ok || !problem.Is(err, kafkastate.SentBefore):
		return -1, err
	case len(w.bad) > 0 && w.topic.Table.Options.DeadLetters:
		return -1, nil
	}
	return first.Version, nil
}

// draft converts the records to mutations, and collects the invalid ones.
func (w *rowWrite) draft(ctx context.Context) error {
	caller, _ := identity.FromContext(ctx)
	s, t := w.s, w.topic.Table
	w.batch.Caller = caller.Name
	if w.header.ProducerID >= 0 && !w.header.Transactional {
		w.add(-1, mutation.Mutation{}) // commit puts the sequence numbers here
	}
	d := rowrecord.NewDrafter(ctx, t, w.part.Partition, caller, clock.Micros(s.o.Clock), s.o.IDs, s.o.Schemas)
	may, err := authorize.For(s.o.Materializer.Catalog(), caller).RequireProduce(identity.Insert, t)
	if err != nil {
		return errcode.New(errcode.TopicAuthorization, problem.As(err).Message)
	}
	d.Limit(may)
	if w.decided {
		if err := w.followMigrations(d); err != nil {
			return err
		}
	}
	place := -1
	err = recordbatch.Each(w.part.Records, catalog.MaxUnpacked, func(r *recordbatch.Record) error {
		place++
		if _, omitted := slices.BinarySearch(w.omitted, int32(place)); omitted {
			return nil
		}
		if w.header.Transactional && !w.decided && recordSize(r) > maxEntryBytes { // it could not become a dead letter
			return errcode.New(errcode.RecordListTooLarge, fmt.Sprintf("a record has more than %d MiB", maxEntryBytes>>20))
		}
		if w.header.ProducerID >= 0 && !w.decided {
			w.digest.add(r)
		}
		m, err := d.Draft(r)
		if err == nil && w.header.Transactional && t.Kind == catalog.Events && eventstream.ExpectsVersion(&m) {
			// The conflict would be found after the transaction is decided.
			err = problem.New(problem.Unsupported, "an event in a Kafka transaction cannot have a version")
		}
		if may != nil && problem.Is(err, problem.Forbidden) {
			return errcode.New(errcode.TopicAuthorization, problem.As(err).Message)
		}
		if p := rowjson.Fault(err); p != nil {
			w.reject(place, p)
			return nil // the record is refused or diverted together with the other bad ones
		}
		w.add(place, m)
		return err
	})
	if err != nil {
		return err
	}
	also := identity.Access(0)
	if t.Kind != catalog.Stream && t.Kind != catalog.Events {
		also = identity.Update
	}
	if d.Deletes() {
		also |= identity.Delete
	}
	if !s.o.Topics.For(ctx, identity.Produce).MayProduce(w.topic, also) {
		return errcode.New(errcode.TopicAuthorization, "the records change or delete rows, which takes "+also.String()+" or PRODUCE")
	}
	if w.order != nil {
		w.needs, w.columns = also, may
		w.batch.Authorize, w.batch.Order = w.authorize, w.order
	}
	return nil
}

func (w *rowWrite) add(place int, m mutation.Mutation) {
	w.records = append(w.records, place)
	w.batch.Mutations = append(w.batch.Mutations, m)
}

// reject notes that the record at a place is invalid.
func (w *rowWrite) reject(place int, why *problem.Error) {
	w.bad = append(w.bad, badRecord{place, int(w.header.Records), why})
}

// commit writes the rows and returns the offset that the producer is told.
func (w *rowWrite) commit(ctx context.Context) (int64, error) {
	if len(w.batch.Mutations) == 0 {
		return -1, nil
	}
	write := func() (materializer.WriteReceipt, error) {
		ctx, cancel := node.WriteContext(ctx)
		defer cancel()
		if w.records[0] < 0 {
			w.batch.Mutations[0] = w.sequences()
		}
		return w.s.o.Rows.Write(ctx, &w.batch)
	}
	var receipt materializer.WriteReceipt
	var err error
	if w.singleAttempt(ctx) {
		receipt, err = w.writeInOrder(&w.batch, write)
	} else {
		receipt, err = write()
	}
	if err != nil || len(w.bad) > 0 {
		return w.firstOffset(err)
	}
	applied := receipt.Applied
	w.logSkippedUpdates(applied)
	if w.records[0] < 0 {
		applied = applied[1:]
	}
	return int64(kafkastate.OffsetIn(w.topic.Partition(w.part.Partition), applied)), nil
}

// logSkippedUpdates reports the updates that had neither all values nor a stored row.
func (w *rowWrite) logSkippedUpdates(applied []mutation.Applied) {
	skipped := 0
	for i := range min(len(applied), len(w.batch.Mutations)) {
		if w.batch.Mutations[i].Op == mutation.Patch && !applied[i].Done {
			skipped++
		}
	}
	if skipped > 0 {
		w.s.o.Logger.Warn("kafka: skipped partial updates of missing rows", "topic", w.topic.Name, "records", skipped)
	}
}

// singleAttempt reports whether the batch is written or refused at the first attempt. If it may take several,
// those behind it have to wait, or they could be overwritten by older rows.
func (w *rowWrite) singleAttempt(ctx context.Context) bool {
	caller, _ := identity.FromContext(ctx)
	return !w.decided && !w.topic.Table.Options.DeadLetters && authorize.For(w.s.o.Materializer.Catalog(), caller).ShowsAllRows(w.topic.Table)
}

// removeRefused reports whether one record caused err, and if so moves it to the invalid records.
func (w *rowWrite) removeRefused(err error) bool {
	p := problem.As(err)
	r, ok := errors.AsType[*rejection.Refusal](err)
	if p == nil || !ok || r.Mutation >= len(w.records) || w.records[r.Mutation] < 0 {
		return false
	}
	switch p.Code {
	case problem.UnknownTable, problem.NotAtomic, problem.Serialization, problem.TooExpensive:
		return false
	default:
	}
	w.reject(w.records[r.Mutation], rowrecord.Explain(&w.batch.Mutations[r.Mutation], p))
	w.records = slices.Delete(w.records, r.Mutation, r.Mutation+1)
	w.batch.Mutations = slices.Delete(w.batch.Mutations, r.Mutation, r.Mutation+1)
	return true
}

// badRecord is a record that is not a valid row of its table.
type badRecord struct {
	place int // in its batch, from 0
	of    int // records in the batch
	why   *problem.Error
}

func (b *badRecord) reason() string {
	if b.why.Hint == "" {
		return b.why.Message
	}
	return b.why.Message + " (" + b.why.Hint + ")"
}

// badRecords is the error of a batch that is refused because of them.
type badRecords []badRecord

func (b badRecords) sort() {
	slices.SortFunc(b, func(x, y badRecord) int { return x.place - y.place })
}

func (b badRecords) Error() string {
	more := ""
	if len(b) > 1 {
		more = fmt.Sprintf("; %d more are bad", len(b)-1)
	}
	return fmt.Sprintf("record %d of %d: %s%s", b[0].place+1, b[0].of, b[0].reason(), more)
}

// maxRecordErrors bounds how many bad records of a batch a client is told of.
const maxRecordErrors = 100

// enter names the bad records in a response, for the versions that have a place for them.
func (b badRecords) enter(r *kmsg.ProduceResponseTopicPartition) {
	for i := range b[:min(len(b), maxRecordErrors)] {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		e.RelativeOffset, e.ErrorMessage = int32(b[i].place), new(b[i].reason())
		r.ErrorRecords = append(r.ErrorRecords, e)
	}
}
