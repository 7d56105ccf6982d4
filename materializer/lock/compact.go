package lock

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"slices"
	"sort"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A compact lock is a lock on a row or a value that only the leader records, in a lockSet. It becomes an
// ordinary grant when a request must wait for it, so queues and deadlock detection need not know of it.

// YieldError reports that a wait in a context from Yielding was part of a deadlock. The owner can release
// the locks of its statement, wait for Claim, and evaluate the statement again.
type YieldError struct{ Claim Claim }

func (YieldError) Error() string { return "lock: the statement must give way in a deadlock" }

type yieldingKey struct{}

// Yielding returns a context in which AcquireCompact gives way to other transactions in a deadlock.
func Yielding(ctx context.Context) context.Context {
	return context.WithValue(ctx, yieldingKey{}, true)
}

// An owner remembers the compact locks of its small requests, up to maxRecent. A trigger or a loop often
// changes the same few rows, and each request costs a follower a round trip.
const (
	maxRecentRequest = 8 // claims
	maxRecent        = 1 << 14
)

// AcquireCompact is like Acquire for any number of rows and values, whose tables the owner has locked.
// Holds does not report these locks. added tells whether the owner lacked one of them. It requires
// feature.Conversions.
func (o *Owner) AcquireCompact(ctx context.Context, claims []Claim) (added bool, err error) {
	if len(claims) > maxRecentRequest || o.lost {
		return o.requestCompact(ctx, claims)
	}
	if !slices.ContainsFunc(claims, func(c Claim) bool { return !o.recent[c] }) {
		return false, nil
	}
	if added, err = o.requestCompact(ctx, claims); err != nil {
		return added, err
	}
	if o.recent == nil || len(o.recent) >= maxRecent {
		o.recent = map[Claim]bool{}
	}
	for _, c := range claims {
		o.recent[c] = true
	}
	return added, nil
}

func (o *Owner) requestCompact(ctx context.Context, claims []Claim) (added bool, _ error) {
	for len(claims) > 0 {
		if o.lost {
			return added, ErrLost
		}
		n, _ := o.firstRequest(claims)
		reply, err := o.send(ctx, &Request{Op: opCompact, Compact: claims[:n]})
		if err != nil {
			return added, err
		}
		added, o.compactBytes = added || reply.Added, reply.Bytes
		switch {
		case len(reply.Busy) == 0:
			claims = claims[n:]
		case reply.Full:
			claims = claims[reply.Busy[0]:]
			err = o.acquireBusy(ctx, overflowing(claims[0].Partition.Table))
		default:
			err = o.acquireBusy(ctx, claims[reply.Busy[0]])
			claims, added = claims[reply.Busy[0]+1:], true
		}
		if err != nil {
			return added, err
		}
	}
	return added, nil
}

func (o *Owner) acquireBusy(ctx context.Context, c Claim) error {
	o.yields = ctx.Value(yieldingKey{}) != nil
	defer func() { o.yields = false }()
	err := o.Acquire(ctx, c)
	if o.yields && problem.Is(err, problem.Deadlock) {
		return YieldError{c}
	}
	return err
}

// overflowing returns the lock of an owner whose summary describes changes of t. Two summaries would each
// seem to have rows of the other owner, which is a deadlock.
func overflowing(t log.TableID) Claim {
	return Claim{mutation.Address{Partition: log.Partition{Table: t, ID: overflowPartition}}, Update}
}

// acquireCompact takes the claims of r in order, until one is busy.
func (t *table) acquireCompact(r *Request) (reply Reply, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, err := t.holderOf(r)
	if err != nil {
		return reply, err
	}
	if h.compact == nil {
		h.compact, t.large = new(lockSet), append(t.large, h)
	}
	g := &grant{holder: h}
	for i, c := range r.Compact {
		sum := maphash.Comparable(t.seed, c.Address)
		if h.compact.holds(sum, c.Mode) {
			continue
		}
		g.Claim = c
		reply.Full = h.compact.isFull() && c.Mode != KeyShare && !t.isGranted(h, overflowing(c.Partition.Table))
		if reply.Full || t.isContested(g) {
			reply.Busy = []int{i}
			break
		}
		h.tables[c.Partition.Table] = true
		h.compact.add(c, sum, r.Mark)
	}
	reply.Added, reply.Bytes = h.compact.grown == r.Mark+1, h.compact.bytes() // the request may be a repetition
	return reply, nil
}

func (t *table) isGranted(h *holder, c Claim) bool {
	e := t.locks[c.Address]
	return e != nil && slices.ContainsFunc(e.granted, func(g *grant) bool { return g.holder == h && g.Mode.includes(c.Mode) })
}

// isContested reports whether g needs an ordinary grant. A queued request would not see a compact one.
func (t *table) isContested(g *grant) bool {
	if e := t.locks[g.Address]; e != nil && (len(e.queue) > 0 || slices.ContainsFunc(e.granted, g.conflicts)) {
		return true
	}
	return t.compactBlockers(g) != nil
}

// compactBlockers returns a grant for each other holder whose compact locks conflict with g.
func (t *table) compactBlockers(g *grant) (all []*grant) {
	for _, h := range t.large {
		if h == g.holder || g.Key == "" || !h.tables[g.Partition.Table] {
			continue
		}
		if mode, mark, found := h.compact.conflict(g.Claim, maphash.Comparable(t.seed, g.Address)); found {
			all = append(all, &grant{Claim: Claim{g.Address, mode}, holder: h, mark: mark})
		}
	}
	return all
}

// reveal adds a result of compactBlockers to e, unless e has it.
func (e *entry) reveal(g *grant) {
	if slices.ContainsFunc(e.granted, func(other *grant) bool {
		return other.holder == g.holder && other.Mode == g.Mode && other.mark <= g.mark
	}) {
		return
	}
	h := g.holder
	at := sort.Search(len(h.grants), func(i int) bool { return h.grants[i].mark > g.mark })
	e.granted, h.grants = append(e.granted, g), slices.Insert(h.grants, at, g)
}

// Packed gives many claims a JSON encoding that is cheaper than their own.
type Packed []Claim

// MarshalText implements encoding.TextMarshaler.
func (p Packed) MarshalText() ([]byte, error) {
	var raw []byte
	for _, c := range p {
		raw = binary.AppendUvarint(binary.AppendUvarint(raw, uint64(c.Partition.Table)), uint64(c.Partition.ID))
		raw = codec.AppendBytes(append(raw, byte(c.Mode)), c.Key)
	}
	return base64.StdEncoding.AppendEncode(nil, raw), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Packed) UnmarshalText(text []byte) error {
	raw, err := base64.StdEncoding.AppendDecode(nil, text)
	*p = nil
	for d := (codec.Decoder{Src: raw}); err == nil && len(d.Src) > 0; {
		var c Claim
		c.Partition = log.Partition{Table: log.TableID(d.Uint32()), ID: log.PartitionID(d.Uint16())}
		c.Mode, c.Key = Mode(d.Byte()), string(d.Bytes())
		if d.Bad || c.Key == "" || c.Mode < KeyShare || c.Mode > Update {
			return errors.New("lock: a packed claim does not decode")
		}
		*p = append(*p, c)
	}
	return err
}
