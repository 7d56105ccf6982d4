package dataflow

import (
	"encoding/binary"

	"kalamlog.dev/kalam/materializer/internal/codec"
)

// The phases of a transaction.
const (
	idle       = iota
	reading    // its deltas move from the inbox to the operators
	computing  // the operators drain their queues
	sweeping   // rows of an earlier result are deleted
	publishing // staged rows are published in pieces
)

// Progress records where a Run has stopped. The caller stores it together with the store's writes.
// The zero Progress precedes the first Run.
type Progress struct {
	Received  int64 // number of submitted transactions
	Published int64 // number of transactions that the published result includes
	Now       int64 // the time of the result, in microseconds

	// Index and Since are the Index and the Time of the oldest transaction that is not published.
	Index, Since int64

	Backlog int64 // units of work in the inbox and the queues
	Staged  int64 // stored keys that await publication
	Rows    int64 // in the result
	State   int64 // entries of operator state
	Errors  int64 // rows that are left out

	started   int64 // number of transactions that have left the inbox
	phase     int64
	partial   int64 // 1 if the current transaction is partial
	remaining int64 // of its deltas in the inbox
	listed    int64 // stored errors
	matches   int64 // that an interrupted join has found
	cursor    []byte
	slots     []slot // the inbox, then one for each operator
}

// slot is the progress of one operator.
type slot struct {
	head, tail int64 // the stored chunks of its queue
	due        int64 // no row enters or leaves before this time; 0: never
}

// Busy reports whether a Run has work to do without new input.
func (p *Progress) Busy() bool { return p.phase != idle || p.started < p.Received }

// Current reports whether a result is published and includes all transactions.
func (p *Progress) Current() bool { return p.Published > 0 && p.Published == p.Received }

// Torn reports whether only some rows of a new result are published.
func (p *Progress) Torn() bool { return p.phase >= sweeping }

// Due returns the next time at which the result may change without input, or 0.
func (p *Progress) Due() (due int64) {
	for _, s := range p.slots {
		due = earliest(due, s.due)
	}
	return due
}

func earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

func (p *Progress) numbers() [16]*int64 {
	return [...]*int64{
		&p.Received, &p.Published, &p.Now, &p.Index, &p.Since, &p.Backlog, &p.Staged, &p.Rows, &p.State, &p.Errors,
		&p.started, &p.phase, &p.partial, &p.remaining, &p.listed, &p.matches,
	}
}

// Append appends the encoding of p.
func (p *Progress) Append(dst []byte) []byte {
	for _, n := range p.numbers() {
		dst = binary.AppendVarint(dst, *n)
	}
	dst = binary.AppendUvarint(codec.AppendBytes(dst, p.cursor), uint64(len(p.slots)))
	for _, s := range p.slots {
		dst = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(dst, s.head), s.tail), s.due)
	}
	return dst
}

// Decode reads the output of Append.
func (p *Progress) Decode(d *codec.Decoder) {
	for _, n := range p.numbers() {
		*n = d.Varint()
	}
	p.cursor = d.Bytes()
	p.slots = make([]slot, d.Count(3))
	for i := range p.slots {
		p.slots[i] = slot{head: d.Varint(), tail: d.Varint(), due: d.Varint()}
	}
}
