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
}

// Mutation encodes e. table selects the Raft group.
func (e End) Mutation(table log.TableID) mutation.Mutation {
	raw := appendNumbers(nil, flag(e.Recheck), len(e.Moves))
	for _, m := range e.Moves {
		raw = appendNumbers(raw, m.Remove, m.Insert)
	}
	for _, m := range e.Modes {
		raw = appendNumbers(raw, int(m.Table), int(m.Key), flag(m.Deferred))
	}
	return newMutation(mutation.EndStatement, log.Partition{Table: table}, raw)
}

func decodeEnd(d *codec.Decoder) End {
	e := End{Recheck: d.Byte() != 0}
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
