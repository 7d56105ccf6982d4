package produce

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A table can divert invalid records to a dead-letter topic instead of rejecting their batches. They are
// written before the valid rows. If that fails, the producer retries the batch, so no record is lost.

// reasonHeader is the header of a dead letter that says what is wrong with it.
const reasonHeader = "kalam.reason"

// divertBad writes the new invalid records as dead letters, or rejects the batch if the table has
// none.
func (w *rowWrite) divertBad(ctx context.Context) error {
	if len(w.bad) == w.diverted {
		return nil
	}
	if !w.topic.Table.Options.DeadLetters && !w.decided {
		w.bad.sort()
		return w.bad
	}
	to, err := w.deadLetterTopic(ctx)
	if err != nil {
		return err
	}
	letters, err := w.letters(w.bad[w.diverted:])
	if err != nil {
		return err
	}
	key := w.lettersKey()
	for i, records := range letters {
		m := kafkarecord.PublishBatch(to.Table, 0, recordbatch.New(records))
		b := &mutation.Batch{Mutations: []mutation.Mutation{m}, Authorize: w.batch.Authorize, IdempotencyKey: key}
		if key != "" && i > 0 {
			b.IdempotencyKey = fmt.Sprint(key, "/", i)
		}
		receipt, err := w.s.o.Node.WriteAnywhere(ctx, b)
		if err != nil {
			return fmt.Errorf("write the bad records to %s: %w", to.Name, err)
		}
		if !receipt.Replayed {
			w.s.deadLetters.Add(float64(len(records)))
		}
	}
	w.diverted, w.divertedTo = len(w.bad), to.Name
	return nil
}

// lettersKey returns the idempotency key with which a repeated batch finds its new dead letters, or "" if
// its producer is not idempotent.
func (w *rowWrite) lettersKey() string {
	h := &w.header
	if h.ProducerID < 0 {
		return ""
	}
	digest := fnv.New64a() // a retry may have other bad records than the first attempt
	if h.Transactional {   // batches for different names can have equal sequence numbers
		_, _ = fmt.Fprintf(digest, "%d/", w.stagedAt)
	} else {
		_, _ = fmt.Fprintf(digest, "%q%d/", w.sentTo, w.topic.Table.NamedAt())
	}
	for _, bad := range w.bad[w.diverted:] {
		_, _ = digest.Write(binary.AppendUvarint(nil, uint64(bad.place)))
	}
	return fmt.Sprintf("kafka/%d/%d/%d/%d/%d/%x",
		w.topic.Table.ID, w.part.Partition, h.ProducerID, h.ProducerEpoch, h.BaseSequence, digest.Sum64())
}

// letters returns the invalid records, each with its reason in a header. It divides them so that each
// part fits into a log entry.
func (w *rowWrite) letters(bad []badRecord) (parts [][]recordbatch.Record, _ error) {
	reasons := make(map[int]string, len(bad))
	for i := range bad {
		reasons[bad[i].place] = bad[i].reason()
	}
	place, size := -1, 0
	err := recordbatch.Each(w.part.Records, catalog.MaxUnpacked, func(r *recordbatch.Record) error {
		place++
		reason, ok := reasons[place]
		if !ok {
			return nil
		}
		letter := *r
		letter.Headers = append(slices.Clone(r.Headers), recordbatch.RecordHeader{Key: reasonHeader, Value: []byte(reason)})
		if size += recordSize(&letter); parts == nil || size > maxEntryBytes {
			parts, size = append(parts, nil), recordSize(&letter)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], letter)
		return nil
	})
	return parts, err
}

// recordSize returns an upper bound for the bytes of r in an uncompressed batch.
func recordSize(r *recordbatch.Record) int {
	const perRecord, perHeader = 36, 10
	size := perRecord + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += perHeader + len(h.Key) + len(h.Value)
	}
	return size
}

// deadLetterTopic returns the topic for the invalid records of w. A commit cannot refuse them, so it uses
// a spare name if another user has taken the regular one.
func (w *rowWrite) deadLetterTopic(ctx context.Context) (*topic.Topic, error) {
	t := w.topic.Table
	for n, name := 1, t.DeadLetterTopic(); ; n, name = n+1, t.SpareDeadLetterTopic(n) {
		found, err := w.s.claimDeadLetters(ctx, t, name)
		switch {
		case !errors.Is(err, errNameTaken):
			return found, err
		case !w.decided:
			return nil, errcode.New(errcode.InvalidRecord, "the batch has invalid records, and the owner of the topic "+name+" does not own the table")
		}
	}
}

var errNameTaken = errors.New("the name cannot be used for dead letters")

// claimDeadLetters returns a topic that may have the dead letters of t, or errNameTaken. It creates a
// missing one for the table's owner.
func (s *Service) claimDeadLetters(ctx context.Context, t *catalog.Table, name string) (*topic.Topic, error) {
	found := s.o.Topics.Current().ByName(name)
	if found == nil || !found.HoldsBatches() {
		err := s.createDeadLetters(ctx, t, name)
		if err != nil && !problem.Is(err, problem.DuplicateTable) {
			return nil, fmt.Errorf("make topic %s: %w", name, err)
		}
		if code := s.o.Node.CatchUp(ctx); code != errcode.None {
			return nil, errcode.New(code, "")
		}
		found = s.o.Topics.Current().ByName(name)
		if found == nil && err == nil { // it was dropped at once
			return nil, errcode.New(errcode.NotLeaderOrFollower, "")
		}
	}
	c := s.o.Materializer.Catalog()
	if found == nil || !found.HoldsBatches() || !authorize.MayOwnDeadLetters(c, c.OwnerOf(found.Table.Object()), t, c.OwnerOf(t.Object())) {
		return nil, errNameTaken
	}
	return found, nil
}

func (s *Service) createDeadLetters(ctx context.Context, t *catalog.Table, name string) error {
	if s.o.Definitions == nil {
		return errcode.New(errcode.PolicyViolation, "topics cannot be made here")
	}
	owner := identity.Caller{Name: s.o.Materializer.Catalog().OwnerOf(t.Object()), Admin: true, AllRows: true}
	change := catalog.TopicChange{Name: name, Topic: catalog.Topic{Partitions: 1}}
	return s.createBeside(identity.NewContext(context.WithoutCancel(ctx), owner), t, change)
}
