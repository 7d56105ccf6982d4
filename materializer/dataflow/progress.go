package dataflow

import (
	"encoding/binary"

	"kalamlog.dev/kalam/materializer/dataflow/internal/sorter"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// The phases of a transaction.
const (
	idle       = iota
	reading    // its deltas move from the inbox to the operators
	computing  // the operators drain their queues
	sweeping   // rows of an earlier result are deleted
	publishing // staged rows are published in pieces
	listing    // version 2: the deletion of an earlier result is staged
	merging    // version 2: opposite changes of the result cancel
	adopting   // version 2: an Extension copies the state of its predecessor, before any transaction
)

// extendedPhase is added to the stored phase if the numbers of version 2 follow.
const extendedPhase = 32

// Progress records where a Run has stopped. The caller stores it together with the store's writes.
// The zero Progress precedes the first Run.
type Progress struct {
	Received  int64 // number of submitted transactions
	Published int64 // number of transactions that the published result includes
	Now       int64 // the time of the result, in microseconds

	// Index and Since are the Index and the Time of the oldest transaction that is not published.
	Index, Since int64

	Backlog int64 // units of work in the inbox and the queues
	Staged  int64 // stored changes that await publication or are held back
	Rows    int64 // in the result
	State   int64 // entries of operator state
	Errors  int64 // rows that are left out

	Watermark Watermark

	started   int64 // number of transactions that have left the inbox
	phase     int64
	partial   int64 // 1 if the current transaction is partial
	remaining int64 // of its deltas in the inbox
	listed    int64 // stored errors
	matches   int64 // that an interrupted join has found, or the rows that an Expand has emitted
	cursor    []byte
	slots     []slot // the inbox, then one for each operator

	extended  bool  // the plan has version 2, and the following numbers are stored
	more      int64 // 1 if the current transaction has More
	last      int64 // the last transaction that is merged into the current one
	merged    int64 // 1 if there are several, and a result is published
	lastWhole int64 // the last submitted transaction that is not partial
	settled   int64 // see Settled
	retracted int64 // 1 if the changes of the result include a retraction
	chunks    int64 // that sorters have ever written

	inheriting int64 // see heir
}

// slot is the progress of one operator.
type slot struct {
	head, tail int64 // the stored chunks of its queue
	due        int64 // no row enters or leaves before this time; 0: never; negative: see ttl.suspend

	// Stored from version 2:
	state   int64 // its part of State
	stage   int64
	matches int64  // Progress.matches between its turns
	cursor  []byte // Progress.cursor between its turns
	spills  [2]sorter.Spill
	lookup  lookupProgress
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// Extended reports whether the plan has version 2 or later.
func (p *Progress) Extended() bool { return p.extended }

// Settled reports whether the work that the backfill has deferred is done.
func (p *Progress) Settled() bool { return !p.extended || p.settled != 0 }

// StateOf returns the entries of the operator with a number. Version 1 does not count them.
func (p *Progress) StateOf(number int) (n int64, known bool) {
	if !p.extended {
		return 0, false
	}
	return p.slots[number].state, true
}

// Busy reports whether a Run has work to do without new input.
func (p *Progress) Busy() bool { return p.phase != idle || p.started < p.Received }

// Adopting reports whether an Extension still reads the state of its predecessor.
func (p *Progress) Adopting() bool { return p.phase == adopting }

// Current reports whether a result is published and includes all transactions.
func (p *Progress) Current() bool { return p.Published > 0 && p.Published == p.Received }

// Torn reports whether only some rows of a new result are published.
func (p *Progress) Torn() bool { return p.phase == sweeping || p.phase == publishing }

// Due returns the next time at which the result or the state may change without input, or 0.
func (p *Progress) Due() (due int64) {
	for _, s := range p.slots {
		due = earliest(due, max(0, s.due))
	}
	return earliest(due, p.Watermark.wake)
}

func earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

func (p *Progress) numbers() []*int64 {
	return []*int64{
		&p.Received, &p.Published, &p.Now, &p.Index, &p.Since, &p.Backlog, &p.Staged, &p.Rows, &p.State, &p.Errors,
		&p.started, &p.phase, &p.partial, &p.remaining, &p.listed, &p.matches,
	}
}

// numbers2 lists the numbers that version 2 adds.
func (p *Progress) numbers2() []*int64 {
	return []*int64{
		&p.more, &p.last, &p.merged, &p.lastWhole, &p.settled, &p.retracted, &p.chunks, &p.inheriting,
	}
}

func (s *slot) numbers2() []*int64 {
	return []*int64{
		&s.state, &s.stage, &s.matches, &s.spills[0].Stored, &s.spills[1].Stored,
		&s.lookup.mode, &s.lookup.stored[extraRow], &s.lookup.stored[hiddenRow],
	}
}

func appendNumbers(dst []byte, numbers []*int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, *n)
	}
	return dst
}

func readNumbers(d *codec.Decoder, numbers []*int64) {
	for _, n := range numbers {
		*n = d.Varint()
	}
}

// Append appends the encoding of p.
func (p *Progress) Append(dst []byte) []byte {
	marked := *p
	marked.phase += extendedPhase * oneIf(p.extended)
	dst = appendNumbers(dst, marked.numbers())
	dst = binary.AppendUvarint(codec.AppendBytes(dst, p.cursor), uint64(len(p.slots)))
	for _, s := range p.slots {
		dst = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(dst, s.head), s.tail), s.due)
		if p.extended {
			dst = codec.AppendBytes(appendNumbers(dst, s.numbers2()), s.cursor)
			dst = codec.AppendBytes(codec.AppendBytes(dst, s.spills[0].From), s.spills[1].From)
			dst = codec.AppendBytes(dst, s.lookup.copied)
		}
	}
	if p.extended {
		dst = p.Watermark.append(appendNumbers(dst, p.numbers2()))
	}
	return dst
}

// Reset returns the zero Progress, with the memory of p for Decode. p must not be used afterwards.
func (p *Progress) Reset() Progress { return Progress{slots: zeroed(p.slots, len(p.slots))[:0]} }

// Decode reads the output of Append.
func (p *Progress) Decode(d *codec.Decoder) {
	readNumbers(d, p.numbers())
	p.extended, p.phase = p.phase >= extendedPhase, p.phase%extendedPhase
	p.cursor = d.Bytes()
	p.slots = zeroed(p.slots, d.Count(3))
	for i := range p.slots {
		p.slots[i] = slot{head: d.Varint(), tail: d.Varint(), due: d.Varint()}
		if s := &p.slots[i]; p.extended {
			readNumbers(d, s.numbers2())
			s.cursor, s.spills[0].From, s.spills[1].From = d.Bytes(), d.Bytes(), d.Bytes()
			s.lookup.copied = d.Bytes()
		}
	}
	if p.extended {
		readNumbers(d, p.numbers2())
		p.Watermark.decode(d)
	}
}
