package materializer

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/rejection"
)

// idempotencyFeature answers a batch whose idempotency key is known, and stores the reply of a batch
// with a new key.
type idempotencyFeature struct {
	apply.Base
	step *step
}

// Begin implements apply.Feature.
func (f *idempotencyFeature) Begin() ([]byte, error) {
	if len(f.step.reader.IdempotencyKey) == 0 {
		return nil, nil
	}
	return f.replay()
}

// Accept implements apply.Feature.
func (f *idempotencyFeature) Accept(log.Appender) error {
	s := f.step
	if len(s.reader.IdempotencyKey) == 0 {
		return nil
	}
	r := idempotency.Reply{Group: s.entry.Group, Index: s.entry.Index, Timestamp: s.entry.Timestamp, Fingerprint: s.reader.Fingerprint, Applied: s.outcomes}
	return s.m.dedup.Remember(f, s.reader.IdempotencyKey, r, s.reader.IdempotencyLimits)
}

// replay answers a batch whose idempotency key is remembered; nil if it is not.
func (f *idempotencyFeature) replay() ([]byte, error) {
	s := f.step
	r, ok, err := s.m.dedup.Find(f, s.reader.IdempotencyKey, s.entry.Timestamp, s.reader.IdempotencyLimits)
	if err != nil || !ok {
		return nil, err
	}
	shares, err := idempotency.SharesClaims(f, s.reader.IdempotencyKey, r)
	if err != nil {
		return nil, err
	}
	if !shares || r.Fingerprint != s.reader.Fingerprint {
		s.m.metrics.refused.Inc()
		p := errOtherRequest()
		if !shares {
			p = problem.New(problem.IdempotencyMismatch, "the idempotency key was used before with other roles or claims").
				WithHint("that request has taken effect, and this one has not; use a new key for a new request")
		}
		return outcome.AppendRefused(nil, p, &rejection.Refusal{Version: problem.NoVersion}), nil
	}
	s.m.metrics.replayed.Inc()
	return outcome.Append(nil, outcome.KindReplayed, r.Group, r.Index, r.Applied), nil
}

// Value implements idempotency.Store.
func (f *idempotencyFeature) Value(key []byte) ([]byte, error) { return f.step.read(f.step.meta, key) }

// Put implements idempotency.Store.
func (f *idempotencyFeature) Put(key, value []byte) {
	s := f.step
	s.overlay.Set(s.meta.ID, key, value)
	s.batch.Put(s.meta.Name, key, value)
}

// Delete implements idempotency.Store.
func (f *idempotencyFeature) Delete(key []byte) {
	s := f.step
	s.overlay.Set(s.meta.ID, key, nil)
	s.batch.Delete(s.meta.Name, key)
}

// Entry implements idempotency.Store.
func (f *idempotencyFeature) Entry() log.EntryMeta { return f.step.entry }
