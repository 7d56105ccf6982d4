// Package outcome encodes the result that apply returns to the proposer of a batch. The replies to
// idempotency keys store a part of it.
package outcome

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// resultFormat is the first byte of every result that apply gives a proposer.
const resultFormat = 1

// The kinds of result.
const (
	KindApplied   = 1
	KindReplayed  = 2
	resultRefused = 3
	resultStale   = 4
	KindFenced    = 5
)

// maxConflictKey bounds what a refusal says of the key that it is about, in bytes.
const maxConflictKey = 4096

// ConflictKey shows an encoded key to programs: {"id":5}. It is "" for one that is too long.
func ConflictKey(s *row.Schema, key []byte) string {
	values, err := row.DecodeKey(s, key)
	if err != nil {
		return ""
	}
	out := []byte{'{'}
	for i, v := range values {
		if i > 0 {
			out = append(out, ',')
		}
		out = datum.AppendJSON(out, datum.TextOf(s.Columns[s.Key[i]].Name))
		out = datum.AppendJSON(append(out, ':'), v)
		if len(out) >= maxConflictKey {
			return ""
		}
	}
	return string(append(out, '}'))
}

// AppendRefused encodes the result of a rejected batch.
func AppendRefused(dst []byte, p *problem.Error, r *rejection.Refusal) []byte {
	if own, ok := errors.AsType[*rejection.Refusal](p); ok { // from a constraint
		r, own.Version = own, problem.NoVersion
	}
	dst = append(dst, resultFormat, resultRefused)
	dst = codec.AppendBytes(dst, string(p.Code))
	dst = codec.AppendBytes(dst, p.Message)
	dst = codec.AppendBytes(dst, p.Hint)
	dst = binary.AppendUvarint(dst, uint64(r.Mutation))
	dst = codec.AppendBytes(dst, r.Key)
	dst = binary.AppendVarint(dst, r.Version)
	fields := optionalFields(p, r)
	if r.Table == 0 && !slices.ContainsFunc(fields, func(f *string) bool { return *f != "" }) {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(r.Table))
	for _, f := range fields {
		dst = codec.AppendBytes(dst, *f)
	}
	if e, ok := errors.AsType[*rejection.Evidence](p); ok {
		return e.Append(dst)
	}
	return dst
}

// optionalFields lists the texts that not every refusal has, in the order of their encoding.
func optionalFields(p *problem.Error, r *rejection.Refusal) []*string {
	return []*string{&r.Detail, &p.State, &p.Schema, &p.Table, &p.Column, &p.Constraint, (*string)(&p.Reason), &p.Subject}
}

// Append encodes a batch that was applied, now or at an earlier time.
func Append(dst []byte, kind byte, group log.GroupID, index log.Index, applied []byte) []byte {
	dst = append(dst, resultFormat, kind)
	dst = binary.AppendUvarint(dst, uint64(group))
	dst = binary.AppendUvarint(dst, uint64(index))
	return append(dst, applied...)
}

// AppendApplied encodes the fate of a batch's mutations. As a batch's changes of one partition have
// consecutive offsets, a partition's first offset and runs of mutations that went to it are enough.
func AppendApplied(dst []byte, applied []mutation.Applied) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(applied)))
	homes := homesOf(applied)
	dst = binary.AppendUvarint(dst, uint64(len(homes)))
	for _, h := range homes {
		dst = h.append(dst)
	}
	for i := 0; i < len(applied); {
		place, run := placeOf(homes, applied[i]), 1
		for i+run < len(applied) && placeOf(homes, applied[i+run]) == place {
			run++
		}
		dst = binary.AppendUvarint(dst, uint64(place))
		dst = binary.AppendUvarint(dst, uint64(run))
		i += run
	}
	return dst
}

// AppendScattered is appendApplied for a batch in which cascades have taken offsets too. A partition
// is listed again after each gap.
func AppendScattered(dst []byte, applied []mutation.Applied) []byte {
	var homes, runs []byte
	places, count := map[home]uint64{}, uint64(0)
	for _, a := range applied {
		place := uint64(0)
		if at := (home{a.Partition, a.Offset}); a.Done {
			if place = places[at]; place == 0 {
				count++
				place, homes = count, at.append(homes)
			}
			delete(places, at)
			places[home{a.Partition, a.Offset + 1}] = place
		}
		runs = append(binary.AppendUvarint(runs, place), 1)
	}
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(len(applied))), count)
	return append(append(dst, homes...), runs...)
}

// home is a partition that a batch has changed, and the next offset there.
type home struct {
	partition log.Partition
	next      log.Offset
}

func (h home) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(h.partition.Table))
	dst = binary.AppendUvarint(dst, uint64(h.partition.ID))
	return binary.AppendUvarint(dst, uint64(h.next))
}

// homesOf lists the partitions of applied, with the first offset in each.
func homesOf(applied []mutation.Applied) []home {
	var homes []home
	for _, a := range applied {
		if a.Done && placeOf(homes, a) == len(homes)+1 {
			homes = append(homes, home{a.Partition, a.Offset})
		}
	}
	return homes
}

// placeOf numbers where a mutation went: 0 for one that was skipped, i+1 for homes[i], len(homes)+1
// for none of them.
func placeOf(homes []home, a mutation.Applied) int {
	if !a.Done {
		return 0
	}
	for i := range homes {
		if homes[i].partition == a.Partition {
			return i + 1
		}
	}
	return len(homes) + 1
}

// maxApplied bounds what a decoder allocates for runs: more mutations do not fit into a batch.
const maxApplied = 1 << 24

func decodeApplied(d *codec.Decoder) []mutation.Applied {
	n := int(d.UpTo(maxApplied))
	homes := make([]home, d.Count(3))
	for i := range homes {
		homes[i].partition = log.Partition{Table: log.TableID(d.Uint32()), ID: log.PartitionID(d.Uint16())}
		homes[i].next = log.Offset(d.Uvarint())
	}
	out := slices.Grow([]mutation.Applied(nil), min(n, len(d.Src))) // runs are short if there are several partitions
	for len(out) < n && !d.Bad {
		place := int(d.UpTo(uint64(len(homes))))
		run := int(d.UpTo(uint64(n - len(out))))
		if run == 0 {
			d.Fail()
			break
		}
		for range run {
			out = append(out, takeOffset(homes, place))
		}
	}
	return out
}

func takeOffset(homes []home, place int) mutation.Applied {
	if place == 0 {
		return mutation.Applied{}
	}
	h := &homes[place-1]
	a := mutation.Applied{Done: true, Partition: h.partition, Offset: h.next}
	h.next++
	return a
}

// Result is a decoded answer of apply.
type Result struct {
	Outcome
	Group log.GroupID // of Index
}

// Decode reads an answer of apply. A refusal is the *problem.Error it returns.
func Decode(raw []byte) (Result, error) {
	d := codec.Decoder{Src: raw}
	if d.Byte() != resultFormat {
		d.Fail()
	}
	var out Result
	switch d.Byte() {
	case KindReplayed:
		out.Replayed = true
		fallthrough
	case KindApplied:
		out.Group = log.GroupID(d.Uvarint())
		out.Index = log.Index(d.Uvarint())
		out.DecodeReply(&d)
	case resultStale:
		return Result{}, ErrStale
	case KindFenced:
		return Result{}, errors.Join(ErrStale, large.FencedError{By: large.ID(d.Uvarint())})
	case resultRefused:
		p := &problem.Error{Code: problem.Code(d.Bytes()), Message: string(d.Bytes()), Hint: string(d.Bytes())}
		r := &rejection.Refusal{Mutation: int(d.UpTo(math.MaxInt32)), Key: string(d.Bytes()), Version: d.Varint()}
		if len(d.Src) > 0 {
			r.Table = log.TableID(d.Uint32())
			for _, f := range optionalFields(p, r) {
				*f = string(d.Bytes())
			}
		}
		if len(d.Src) > 0 {
			r.Evidence = rejection.DecodeEvidence(&d)
		}
		if !d.Bad {
			return Result{}, rejection.WithRefusal(p, r)
		}
	default:
		d.Fail()
	}
	if d.Bad || len(d.Src) > 0 {
		return Result{}, fmt.Errorf("result of apply: %w", row.ErrDamaged)
	}
	return out, nil
}

// Outcome is what apply did with a Batch.
type Outcome struct {
	// the idempotency key was known: Position and Applied are those of the first time
	Replayed bool

	Index   log.Index          // of the entry that holds the changes: of the first time, if Replayed
	Applied []mutation.Applied // one for each mutation, in order

	Large bool  // the batch has decided a large transaction, whose changes are not in Applied
	Rows  int64 // large.Transaction.Rows
}

// DecodeReply reads the part of a result that is stored with an idempotency key.
func (o *Outcome) DecodeReply(d *codec.Decoder) {
	o.Applied = decodeApplied(d)
	if len(d.Src) > 1 && d.Src[0] == largeMark {
		d.Byte()
		o.Large, o.Rows = true, d.Varint()
	}
}

// largeMark precedes Outcome.Rows.
const largeMark = 'l'

// AppendRows adds Outcome.Rows to the result of AppendApplied.
func AppendRows(applied []byte, rows int64) []byte {
	return binary.AppendVarint(append(applied, largeMark), rows)
}

// ErrStale is the result of a batch whose revision is too old, or is joined with a large.FencedError.
// The Writer never returns it.
var ErrStale = errors.New("materializer: the batch was authorized before a revocation")

// Stale returns the result of a batch whose revision is too old.
func Stale() []byte { return []byte{resultFormat, resultStale} }

// FencedBy returns the result of a batch that a large transaction blocks.
func FencedBy(id large.ID) []byte {
	return binary.AppendUvarint([]byte{resultFormat, KindFenced}, uint64(id))
}
