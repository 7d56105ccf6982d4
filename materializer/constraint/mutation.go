package constraint

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Mode is the effect of SET CONSTRAINTS on one key, or on all keys if Table is 0.
type Mode struct {
	Table    log.TableID
	Key      uint32
	Deferred bool
}

// Move links the Remove and the Insert with which an UPDATE changes a primary key. Both are given
// as distances from the End.
type Move struct{ Remove, Insert int }

// End marks the end of a statement. The end of a batch implies the zero End.
type End struct {
	Moves   []Move
	Modes   []Mode // later ones take precedence
	Recheck bool   // also run the postponed checks that Modes no longer defer

	// The other fields require feature.Routines.

	// Hold, unless it is 0, ends only a part of a statement. Its checks wait for the End with that Release.
	// Without NoActions, that End also runs the actions, which its parts must have omitted.
	Hold, Release int

	NoActions bool // the proposer runs the referential actions
	Unchecked bool // foreign keys are not checked

	// Reply, if it is not nil in the last mutation, selects the outcomes that the proposer receives. They
	// are given as distances; 0 stands for a skipped mutation.
	Reply []int
}

// The bits of the first number of an End.
const (
	endRecheck = 1 << iota
	endHolds
	endNoActions
	endUnchecked
	endReplies
)

// Mutation encodes e. table selects the Raft group.
func (e End) Mutation(table log.TableID) mutation.Mutation {
	holds := e.Hold != 0 || e.Release != 0
	raw := appendNumbers(nil, flag(e.Recheck)*endRecheck|flag(holds)*endHolds|flag(e.NoActions)*endNoActions|
		flag(e.Unchecked)*endUnchecked|flag(e.Reply != nil)*endReplies)
	if holds {
		raw = appendNumbers(raw, e.Hold, e.Release)
	}
	if e.Reply != nil {
		raw = appendNumbers(appendNumbers(raw, len(e.Reply)), e.Reply...)
	}
	raw = appendNumbers(raw, len(e.Moves))
	for _, m := range e.Moves {
		raw = appendNumbers(raw, m.Remove, m.Insert)
	}
	for _, m := range e.Modes {
		raw = appendNumbers(raw, int(m.Table), int(m.Key), flag(m.Deferred))
	}
	return newMutation(mutation.EndStatement, log.Partition{Table: table}, raw)
}

// ReplyOf returns End.Reply if m is the mutation of an End, and otherwise nil.
func ReplyOf(m *mutation.Mutation) []int {
	if m.Op != mutation.EndStatement {
		return nil
	}
	return decodeEnd(&codec.Decoder{Src: m.Row}).Reply
}

func decodeEnd(d *codec.Decoder) End {
	bits := d.UpTo(2*endReplies - 1)
	e := End{Recheck: bits&endRecheck != 0, NoActions: bits&endNoActions != 0, Unchecked: bits&endUnchecked != 0}
	if bits&endHolds != 0 {
		e.Hold, e.Release = int(d.Uint32()), int(d.Uint32())
	}
	if bits&endReplies != 0 {
		e.Reply = make([]int, d.Count(1))
		for i := range e.Reply {
			e.Reply[i] = int(d.Uint32())
		}
	}
	for range d.Count(2) {
		e.Moves = append(e.Moves, Move{int(d.Uint32()), int(d.Uint32())})
	}
	for len(d.Src) > 0 && !d.Bad {
		e.Modes = append(e.Modes, Mode{log.TableID(d.Uint32()), d.Uint32(), d.Byte() != 0})
	}
	return e
}

func (e End) defers(at catalog.TableKey) bool {
	for _, m := range slices.Backward(e.Modes) {
		if m.Table == 0 || at.Table.HasHadID(m.Table) && m.Key == at.Key.ID {
			return m.Deferred && at.Key.Deferrable
		}
	}
	return at.Key.Deferred
}

// Arbiter implements ON CONFLICT for unique keys. It precedes an Insert, or a Patch and an Insert.
// If a row already has the new value of one of the keys, the Patch applies to that row and the
// Insert is skipped. Otherwise the Patch is skipped.
type Arbiter struct {
	Keys    []uint32
	Patches bool
}

// Mutation encodes a for one row.
func (a Arbiter) Mutation(insert *mutation.Mutation) mutation.Mutation {
	raw := appendNumbers(nil, 1+flag(a.Patches), len(a.Keys))
	for _, id := range a.Keys {
		raw = appendNumbers(raw, int(id))
	}
	m := newMutation(mutation.Arbitrate, insert.Partition, append(raw, insert.Row...))
	m.Schema = insert.Schema
	return m
}

// Build adds the rows of a range to a key, as they are when it is applied. It may be repeated.
type Build struct {
	Key       uint32
	Partition log.Partition
	From, To  []byte // To is excluded; nil is no limit
	Validate  bool   // the rows must satisfy the key
}

// Mutation encodes b.
func (b Build) Mutation() mutation.Mutation {
	raw := codec.AppendBytes(appendNumbers(nil, int(b.Key), flag(b.Validate)), b.From)
	return newMutation(mutation.BuildKey, b.Partition, append(raw, b.To...))
}

func decodeBuild(d *codec.Decoder, p log.Partition) Build {
	b := Build{Partition: p, Key: d.Uint32(), Validate: d.Byte() != 0, From: d.Bytes()}
	if len(d.Src) > 0 {
		b.To = d.Src
	}
	return b
}

func newMutation(op mutation.Op, p log.Partition, raw []byte) mutation.Mutation {
	return mutation.Mutation{Op: op, Partition: p, Schema: 1, Version: mutation.AnyVersion, Row: raw}
}

func appendNumbers(dst []byte, numbers ...int) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

func flag(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Outcome is what an End or an Arbiter has found.
type Outcome struct {
	digest    int64            // of the cascaded rows, or of holder
	holder    mutation.Address // the conflicting row; its Key is empty if there is none
	followers int              // the mutations that an Arbiter controls
}

// AllowsInsert reports whether o is that of an Arbiter without a Patch that has found no conflict.
func (o Outcome) AllowsInsert() bool { return o.followers == 1 && o.holder.Key == "" }

// Pin makes the first mutation expect o, and addresses its followers to the conflicting row.
func (o Outcome) Pin(ms []mutation.Mutation) {
	ms[0].Version = o.digest
	for i := 1; o.holder.Key != "" && i <= o.followers; i++ {
		ms[i].Partition, ms[i].Key = o.holder.Partition, []byte(o.holder.Key)
	}
}

func (o *Outcome) add(data []byte) {
	o.digest = (o.digest*31 + int64(xxhash.Sum64(data))) & math.MaxInt64
}
