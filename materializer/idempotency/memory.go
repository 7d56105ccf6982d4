// Package idempotency stores the replies to batches with idempotency keys, and evicts them in the
// same order on every replica.
package idempotency

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/keyfilter"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Memory remembers idempotency keys and the replies to them. They are part of the state and written
// at apply, so every replica has the same ones and they survive restarts. The batches say how many
// are kept, not this node's configuration. Replies are numbered; those from head to next-1 are
// remembered. Memory is used by the apply goroutine alone.
type Memory struct {
	bounds
	headTime  int64 // of the oldest reply, valid if headKnown
	headKnown bool
	filter    keyfilter.Replies
}

// Store is the meta partition as a step sees it, with its own writes.
type Store interface {
	Value(key []byte) ([]byte, error) // nil if there is none
	Put(key, value []byte)            // keeps value
	Delete(key []byte)
	Entry() log.EntryMeta // of the current batch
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

// Reply is what is remembered of a batch with an idempotency key.
type Reply struct {
	number      uint64
	Group       log.GroupID
	Index       log.Index
	Timestamp   int64
	Fingerprint uint64
	Applied     []byte // from outcome.AppendApplied
}

func appendReply(dst []byte, r Reply) []byte {
	dst = binary.AppendUvarint(dst, r.number)
	dst = binary.AppendUvarint(dst, uint64(r.Group))
	dst = binary.AppendUvarint(dst, uint64(r.Index))
	dst = binary.AppendVarint(dst, r.Timestamp)
	dst = binary.LittleEndian.AppendUint64(dst, r.Fingerprint)
	return append(dst, r.Applied...)
}

func decodeReply(raw []byte) (Reply, error) {
	d := codec.Decoder{Src: raw}
	r := Reply{number: d.Uvarint(), Group: log.GroupID(d.Uvarint()), Index: log.Index(d.Uvarint()), Timestamp: d.Varint(), Fingerprint: d.Fixed64()}
	r.Applied = d.Src
	if d.Bad {
		return Reply{}, fmt.Errorf("remembered reply: %w", row.ErrDamaged)
	}
	return r, nil
}

func replyKey(idempotencyKey []byte) []byte {
	return append([]byte{statekey.MetaReply}, idempotencyKey...)
}

func replyOrderKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{statekey.MetaReplyOrder}, number)
}

// Open reads what the last commit left.
func (d *Memory) Open(r storage.Reader) error {
	*d = Memory{}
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
func (d *Memory) readOldest(raw []byte) (key []byte, err error) {
	w := codec.Decoder{Src: raw}
	d.headTime, d.headKnown = w.Varint(), true
	if key = w.Bytes(); w.Bad {
		return nil, fmt.Errorf("order of remembered replies: %w", row.ErrDamaged)
	}
	return key, nil
}

// Stats returns the statistics of this group.
func (d *Memory) Stats() Stats {
	r := Stats{Keys: d.next - d.head, Dropped: d.dropped, DroppedByAge: d.droppedByAge, DroppedByCount: d.droppedByCount}
	if r.Keys > 0 && d.headKnown {
		r.Oldest = d.headTime
	}
	return r
}

// Find looks up the reply to an idempotency key at time now. A reply that is stored without a
// scope, as earlier releases did, belongs to every scope.
func (d *Memory) Find(s Store, key []byte, now int64, m mutation.IdempotencyLimits) (Reply, bool, error) {
	stored, _ := splitKey(key)
	r, ok, err := d.replyUnder(s, stored, now, m)
	if base, _, scoped := bytes.Cut(key, []byte(scopeMark)); scoped && !ok && err == nil {
		return d.replyUnder(s, base, now, m)
	}
	return r, ok, err
}

// SharesClaims reports whether a batch with key may be given the reply r. See KeyScope.
func SharesClaims(s Store, key []byte, r Reply) (bool, error) {
	_, claims := splitKey(key)
	if claims == nil {
		return true, nil
	}
	raw, err := s.Value(replyOrderKey(r.number))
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
func (d *Memory) replyUnder(s Store, key []byte, now int64, m mutation.IdempotencyLimits) (Reply, bool, error) {
	if d.filter.IsNew(key, d.head) {
		return Reply{}, false, nil
	}
	raw, err := s.Value(replyKey(key))
	if err != nil || raw == nil {
		return Reply{}, false, err
	}
	r, err := decodeReply(raw)
	if err != nil {
		return Reply{}, false, err
	}
	return r, now-replyTime(s, r.Timestamp, now) <= m.Age.Microseconds(), nil
}

// replyTime returns the time that counts for a reply. One that is later than now precedes a reset of
// the log's time, and counts as written at the last reset.
func replyTime(s Store, stored, now int64) int64 {
	if stored > now && s.Entry().Resets != "" {
		return s.Entry().Resets.Last()
	}
	return stored
}

// Remember keeps the reply to an idempotency key and forgets what is beyond the bounds m.
func (d *Memory) Remember(s Store, key []byte, r Reply, m mutation.IdempotencyLimits) error {
	r.number = d.next
	order := codec.AppendBytes(binary.AppendVarint(nil, r.Timestamp), key)
	s.Put(replyOrderKey(d.next), order)
	stored, _ := splitKey(key)
	s.Put(replyKey(stored), appendReply(nil, r))
	d.filter.Add(stored, d.next)
	d.next++
	if err := d.forget(s, r.Timestamp, m); err != nil {
		return err
	}
	s.Put([]byte{statekey.MetaReplies}, appendBounds(nil, d.bounds))
	return nil
}

// maxForgotten bounds the work of one batch; as each adds one reply and may take away several, the
// memory still shrinks to its bounds.
const maxForgotten = 8

// forget removes the oldest replies while there are too many, or while they are too old at time
// now.
func (d *Memory) forget(s Store, now int64, m mutation.IdempotencyLimits) error {
	young := func() bool { return now-replyTime(s, d.headTime, now) <= m.Age.Microseconds() }
	for range maxForgotten {
		if d.headKnown && young() && d.next-d.head <= uint64(m.Keys) {
			return nil // the usual case, without a lookup
		}
		key, err := d.oldest(s)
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
		d.dropped = max(replyTime(s, d.dropped, now), replyTime(s, d.headTime, now))
		if err := d.forgetReply(s, key); err != nil {
			return err
		}
	}
	_, err := d.oldest(s)
	return err
}

// oldest returns the key of the oldest reply and makes its time known, nil if there is none.
func (d *Memory) oldest(s Store) ([]byte, error) {
	if d.head == d.next {
		return nil, nil
	}
	raw, err := s.Value(replyOrderKey(d.head))
	if err != nil {
		return nil, err
	}
	return d.readOldest(raw)
}

// forgetReply removes the oldest reply, which key once had. The key may have been used again since.
func (d *Memory) forgetReply(s Store, key []byte) error {
	key, _ = splitKey(key)
	raw, err := s.Value(replyKey(key))
	if err != nil {
		return err
	}
	if raw != nil {
		r, err := decodeReply(raw)
		if err != nil {
			return err
		}
		if r.number == d.head {
			s.Delete(replyKey(key))
		}
	}
	s.Delete(replyOrderKey(d.head))
	d.head++
	d.headKnown = false
	return nil
}

// Revoke deletes the reply to a key, so that its batch can be applied again.
func Revoke(s Store, key []byte) {
	stored, _ := splitKey(key)
	s.Delete(replyKey(stored))
}

// Recall is Find and SharesClaims for the committed state, without an age limit.
func Recall(state storage.Reader, key []byte) (r Reply, found bool, err error) {
	stored, claims := splitKey(key)
	raw, err := state.Value(statekey.Meta, replyKey(stored))
	if base, _, scoped := bytes.Cut(key, []byte(scopeMark)); scoped && errors.Is(err, storage.ErrNotFound) {
		raw, err = state.Value(statekey.Meta, replyKey(base))
	}
	if errors.Is(err, storage.ErrNotFound) {
		return r, false, nil
	}
	if err != nil {
		return r, false, err
	}
	if r, err = decodeReply(raw); err != nil || claims == nil {
		return r, err == nil, err
	}
	if raw, err = state.Value(statekey.Meta, replyOrderKey(r.number)); err != nil {
		return r, false, err
	}
	found, err = orderHasClaim(raw, claims)
	return r, found, err
}
