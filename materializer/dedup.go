package materializer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/keyfilter"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// dedup remembers idempotency keys and the replies to them. They are part of the state and written
// at apply, so every replica has the same ones and they survive restarts. The batches say how many
// are kept, not this node's configuration. Replies are numbered; those from head to next-1 are
// remembered. dedup is used by the apply goroutine alone.
type dedup struct {
	bounds
	headTime  int64 // of the oldest reply, valid if headKnown
	headKnown bool
	filter    keyfilter.Replies
}

// bounds is what the state holds about the memory as a whole.
type bounds struct {
	head, next     uint64
	dropped        int64 // time of the newest reply that was dropped
	droppedByAge   uint64
	droppedByCount uint64
}

func appendBounds(dst []byte, b bounds) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, b.head), b.next)
	dst = binary.AppendVarint(dst, b.dropped)
	return binary.AppendUvarint(binary.AppendUvarint(dst, b.droppedByAge), b.droppedByCount)
}

// decodeBounds also reads the shorter form of states whose memory does not know what it dropped.
func decodeBounds(raw []byte) (bounds, error) {
	d := codec.Decoder{Src: raw}
	b := bounds{head: d.Uvarint(), next: d.Uvarint()}
	if len(d.Src) > 0 {
		b.dropped, b.droppedByAge, b.droppedByCount = d.Varint(), d.Uvarint(), d.Uvarint()
	}
	if d.Bad || len(d.Src) > 0 || b.head > b.next {
		return bounds{}, fmt.Errorf("what is known of idempotency keys: %w", row.ErrDamaged)
	}
	return b, nil
}

// reply is what is remembered of a batch with an idempotency key.
type reply struct {
	number      uint64
	group       log.GroupID
	index       log.Index
	timestamp   int64
	fingerprint uint64
	applied     []byte // appendApplied
}

func appendReply(dst []byte, r reply) []byte {
	dst = binary.AppendUvarint(dst, r.number)
	dst = binary.AppendUvarint(dst, uint64(r.group))
	dst = binary.AppendUvarint(dst, uint64(r.index))
	dst = binary.AppendVarint(dst, r.timestamp)
	dst = binary.LittleEndian.AppendUint64(dst, r.fingerprint)
	return append(dst, r.applied...)
}

func decodeReply(raw []byte) (reply, error) {
	d := codec.Decoder{Src: raw}
	r := reply{number: d.Uvarint(), group: log.GroupID(d.Uvarint()), index: log.Index(d.Uvarint()), timestamp: d.Varint(), fingerprint: d.Fixed64()}
	r.applied = d.Src
	if d.Bad {
		return reply{}, fmt.Errorf("remembered reply: %w", row.ErrDamaged)
	}
	return r, nil
}

func replyKey(idempotencyKey []byte) []byte {
	return append([]byte{statekey.MetaReply}, idempotencyKey...)
}

// KeyScope returns a suffix for idempotency keys that separates callers who have the same name.
// Each owner has separate keys. A batch that repeats a key of its owner is never applied. It gets the
// stored reply if it shares one of the claims with the first batch, and is refused otherwise. No
// argument is empty or contains NUL.
func KeyScope(owner string, claims ...string) string {
	return scopeMark + strings.Join(append([]string{owner}, slices.Compact(claims)...), scopeMark)
}

// SameKeyScope reports whether the callers of two results of KeyScope may get each other's replies.
func SameKeyScope(a, b string) bool {
	x, y := strings.Split(a, scopeMark), strings.Split(b, scopeMark)
	return a == b || len(x) > 2 && len(y) > 2 && x[1] == y[1] && slices.ContainsFunc(x[2:], func(c string) bool { return slices.Contains(y[2:], c) })
}

const scopeMark = "\x00"

// splitKey returns the key under which the reply to an idempotency key is stored, and the claims of
// its KeyScope.
func splitKey(key []byte) (stored, claims []byte) {
	_, scope, _ := bytes.Cut(key, []byte(scopeMark))
	_, claims, found := bytes.Cut(scope, []byte(scopeMark))
	if !found {
		return key, nil
	}
	return key[:len(key)-len(claims)-len(scopeMark)], claims
}

func replyOrderKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{statekey.MetaReplyOrder}, number)
}

// open reads what the last commit left.
func (d *dedup) open(r storage.Reader) error {
	*d = dedup{}
	defer func() { d.filter = keyfilter.NewReplies(d.next, mutation.DefaultIdempotencyKeys) }()
	raw, err := r.Value(statekey.Meta, []byte{statekey.MetaReplies})
	if errors.Is(err, storage.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read what is known of idempotency keys: %w", err)
	}
	if d.bounds, err = decodeBounds(raw); err != nil || d.head == d.next {
		return err
	}
	if raw, err = r.Value(statekey.Meta, replyOrderKey(d.head)); err != nil {
		return fmt.Errorf("read the oldest remembered reply: %w", err)
	}
	_, err = d.readOldest(raw)
	return err
}

// readOldest takes in the order record of the oldest reply and returns its key.
func (d *dedup) readOldest(raw []byte) (key []byte, err error) {
	w := codec.Decoder{Src: raw}
	d.headTime, d.headKnown = w.Varint(), true
	if key = w.Bytes(); w.Bad {
		return nil, fmt.Errorf("order of remembered replies: %w", row.ErrDamaged)
	}
	return key, nil
}

func (d *dedup) remembered() IdempotencyStats {
	r := IdempotencyStats{Keys: d.next - d.head, Dropped: d.dropped, DroppedByAge: d.droppedByAge, DroppedByCount: d.droppedByCount}
	if r.Keys > 0 && d.headKnown {
		r.Oldest = d.headTime
	}
	return r
}

// remembered looks up the reply to an idempotency key at time now. A reply that is stored without a
// scope, as earlier releases did, belongs to every scope.
func (s *step) remembered(key []byte, now int64, m mutation.IdempotencyLimits) (reply, bool, error) {
	stored, _ := splitKey(key)
	r, ok, err := s.replyUnder(stored, now, m)
	if base, _, scoped := bytes.Cut(key, []byte(scopeMark)); scoped && !ok && err == nil {
		return s.replyUnder(base, now, m)
	}
	return r, ok, err
}

// sharesClaims reports whether a batch with key may be given the reply r. See KeyScope.
func (s *step) sharesClaims(key []byte, r reply) (bool, error) {
	_, claims := splitKey(key)
	if claims == nil {
		return true, nil
	}
	raw, err := s.read(s.meta, replyOrderKey(r.number))
	if err != nil {
		return false, err
	}
	return orderHasClaim(raw, claims)
}

// orderHasClaim reports whether the key in the order record of a reply has one of the claims, or
// has none at all.
func orderHasClaim(raw, claims []byte) (bool, error) {
	d := codec.Decoder{Src: raw}
	d.Varint()
	_, first := splitKey(d.Bytes())
	if d.Bad {
		return false, fmt.Errorf("order of remembered replies: %w", row.ErrDamaged)
	}
	for a := range bytes.SplitSeq(first, []byte(scopeMark)) {
		for b := range bytes.SplitSeq(claims, []byte(scopeMark)) {
			if bytes.Equal(a, b) {
				return true, nil
			}
		}
	}
	return first == nil, nil
}

// replyUnder reads a stored reply. One that is older than m counts as forgotten.
func (s *step) replyUnder(key []byte, now int64, m mutation.IdempotencyLimits) (reply, bool, error) {
	if d := s.m.dedup; d.filter.IsNew(key, d.head) {
		return reply{}, false, nil
	}
	raw, err := s.read(s.meta, replyKey(key))
	if err != nil || raw == nil {
		return reply{}, false, err
	}
	r, err := decodeReply(raw)
	if err != nil {
		return reply{}, false, err
	}
	return r, now-s.replyTime(r.timestamp, now) <= m.Age.Microseconds(), nil
}

// replyTime returns the time that counts for a reply. One that is later than now precedes a reset of
// the log's time, and counts as written at the last reset.
func (s *step) replyTime(stored, now int64) int64 {
	if stored > now && s.entry.Resets != "" {
		return s.entry.Resets.Last()
	}
	return stored
}

// remember keeps the reply to an idempotency key and forgets what is beyond the bounds m.
func (s *step) remember(key []byte, r reply, m mutation.IdempotencyLimits) error {
	d := s.m.dedup
	r.number = d.next
	order := codec.AppendBytes(binary.AppendVarint(nil, r.timestamp), key)
	s.write(s.meta, replyOrderKey(d.next), order)
	stored, _ := splitKey(key)
	s.write(s.meta, replyKey(stored), appendReply(nil, r))
	d.filter.Add(stored, d.next)
	d.next++
	if err := s.forget(r.timestamp, m); err != nil {
		return err
	}
	s.write(s.meta, []byte{statekey.MetaReplies}, appendBounds(nil, d.bounds))
	return nil
}

// maxForgotten bounds the work of one batch; as each adds one reply and may take away several, the
// memory still shrinks to its bounds.
const maxForgotten = 8

// forget removes the oldest replies while there are too many, or while they are too old at time
// now.
func (s *step) forget(now int64, m mutation.IdempotencyLimits) error {
	d := s.m.dedup
	young := func() bool { return now-s.replyTime(d.headTime, now) <= m.Age.Microseconds() }
	for range maxForgotten {
		if d.headKnown && young() && d.next-d.head <= uint64(m.Keys) {
			return nil // the usual case, without a lookup
		}
		key, err := s.oldest()
		if err != nil || key == nil {
			return err
		}
		old := !young()
		if !old && d.next-d.head <= uint64(m.Keys) {
			return nil
		}
		if old {
			d.droppedByAge++
		} else {
			d.droppedByCount++
		}
		d.dropped = max(s.replyTime(d.dropped, now), s.replyTime(d.headTime, now))
		if err := s.forgetReply(key); err != nil {
			return err
		}
	}
	_, err := s.oldest()
	return err
}

// oldest returns the key of the oldest reply and makes its time known, nil if there is none.
func (s *step) oldest() ([]byte, error) {
	d := s.m.dedup
	if d.head == d.next {
		return nil, nil
	}
	raw, err := s.read(s.meta, replyOrderKey(d.head))
	if err != nil {
		return nil, err
	}
	return d.readOldest(raw)
}

// forgetReply removes the oldest reply, which key once had. The key may have been used again since.
func (s *step) forgetReply(key []byte) error {
	d := s.m.dedup
	key, _ = splitKey(key)
	raw, err := s.read(s.meta, replyKey(key))
	if err != nil {
		return err
	}
	if raw != nil {
		r, err := decodeReply(raw)
		if err != nil {
			return err
		}
		if r.number == d.head {
			s.remove(s.meta, replyKey(key))
		}
	}
	s.remove(s.meta, replyOrderKey(d.head))
	d.head++
	d.headKnown = false
	return nil
}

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
	return f.step.replay(f.step.entry)
}

// Accept implements apply.Feature.
func (f *idempotencyFeature) Accept(log.Appender) error {
	s := f.step
	if len(s.reader.IdempotencyKey) == 0 {
		return nil
	}
	r := reply{group: s.entry.Group, index: s.entry.Index, timestamp: s.entry.Timestamp, fingerprint: s.reader.Fingerprint, applied: s.outcomes}
	return s.remember(s.reader.IdempotencyKey, r, s.reader.IdempotencyLimits)
}

// replay answers a batch whose idempotency key is remembered; nil if it is not.
func (s *step) replay(meta log.EntryMeta) ([]byte, error) {
	r, ok, err := s.remembered(s.reader.IdempotencyKey, meta.Timestamp, s.reader.IdempotencyLimits)
	if err != nil || !ok {
		return nil, err
	}
	shares, err := s.sharesClaims(s.reader.IdempotencyKey, r)
	if err != nil {
		return nil, err
	}
	if !shares || r.fingerprint != s.reader.Fingerprint {
		s.m.metrics.refused.Inc()
		p := errOtherRequest()
		if !shares {
			p = problem.New(problem.IdempotencyMismatch, "the idempotency key was used before with other roles or claims").
				WithHint("that request has taken effect, and this one has not; use a new key for a new request")
		}
		return appendRefused(nil, p, &rejection.Refusal{Version: problem.NoVersion}), nil
	}
	s.m.metrics.replayed.Inc()
	return appendResult(nil, resultReplayed, r.group, r.index, r.applied), nil
}

// IdempotencyStats says which idempotency keys are remembered, and which were forgotten since the
// state began. Times are those of entries, in microseconds.
type IdempotencyStats struct {
	Keys   uint64
	Oldest int64 // time of the oldest reply held, 0 if there is none

	// time of the newest reply that was dropped, 0 if none was: every key used after it is
	// remembered until it is too old
	Dropped int64

	DroppedByAge   uint64 // replies
	DroppedByCount uint64 // replies that were young enough
}

// with returns the statistics of two groups together. A key may be in either group, so what one of
// them has forgotten counts for both.
func (r IdempotencyStats) with(other IdempotencyStats) IdempotencyStats {
	oldest := min(r.Oldest, other.Oldest)
	if oldest == 0 { // one of them is empty
		oldest = max(r.Oldest, other.Oldest)
	}
	return IdempotencyStats{
		Keys: r.Keys + other.Keys, Oldest: oldest, Dropped: max(r.Dropped, other.Dropped),
		DroppedByAge: r.DroppedByAge + other.DroppedByAge, DroppedByCount: r.DroppedByCount + other.DroppedByCount,
	}
}

// Since returns the time from which on every key is still remembered at time now, with the given
// age limit. A key that was first used before may be forgotten: a write that repeats it may be
// applied again.
func (r IdempotencyStats) Since(now int64, age time.Duration) int64 {
	return max(now-age.Microseconds(), r.Dropped+1)
}
