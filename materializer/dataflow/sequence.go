package dataflow

import (
	"encoding/binary"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// sequence implements Window and AsOf. It stores each partition in order, and with each row the
// carry that its functions have computed from the rows before it. See DESIGN.md.
//
// Rows with the port left have an output. Those with the port right only change the carry: they are
// the right rows of AsOf, and the numbers of peers for ranks.
type sequence struct {
	*operator
	keys      [2][]int
	order     [2]ordering
	ties      ordering // of right rows
	width     int      // of left rows
	functions []windowFunction
	hasRanks  bool
	noCarry   []byte // of the first row
}

// The byte that follows the partition in a key.
const (
	sequenceRow = iota
	sequenceEnd // the carry after the last row
)

// The byte that follows the sort values in a key.
const (
	beforePeers = iota
	amongPeers
	afterPeers
)

func (c *compiler) sequence(op *operator) *sequence {
	s := &sequence{operator: op, width: len(op.fields)}
	s.keys[left], _ = c.columns(op.fields, op.Keys)
	s.order[left], op.appendOnly = c.ordering(op.fields, op.Order), false
	op.sequence = s
	return s
}

func (c *compiler) window(op *operator) {
	s := c.sequence(op)
	for _, call := range op.Calls {
		f := c.windowFunction(s, call)
		s.functions, op.fields = append(s.functions, f), withField(op.fields, call.Name, f.result)
		s.hasRanks = s.hasRanks || f.Func == flowplan.Rank || f.Func == flowplan.DenseRank
	}
	s.noCarry = s.encode(make([]carry, len(s.functions)))
	// A join may rely on unique row numbers, but a pass gives one to a row before it takes it from the next.
	op.revises = len(op.Calls) == 1 && op.Calls[0].Func == flowplan.RowNumber
	deferChanges(op, s.absorb, s.merge)
	c.withTimers(op, c.sequenceExpiry(s))
}

func (c *compiler) asOf(op *operator, others []datum.Field) {
	s, order := c.sequence(op), c.ordering(others, op.RightOrder)
	s.keys[right], _ = c.columns(others, op.RightKeys)
	s.order[right], s.ties = order[:1], order[1:]
	for i, field := range others {
		if op.Only == "" || op.Only == field.Name {
			s.functions = append(s.functions, windowFunction{Call: flowplan.Call{Func: flowplan.Nearest}, arg: i, added: op.isAdded(len(op.fields))})
			op.fields = append(slices.Clip(op.fields), field)
		}
	}
	op.origin = -1
	s.noCarry = s.encode(make([]carry, len(s.functions)))
	deferChanges(op, s.absorbJoined, s.merge)
	c.withTimers(op, c.sequenceExpiry(s))
}

// absorbJoined is absorb for AsOf, where NULL matches nothing.
func (s *sequence) absorbJoined(r *Run, p *pending, d *delta.Delta) {
	isNull := func(i int) bool { return d.Values[i].IsNull() }
	if !slices.ContainsFunc(s.keys[d.Port], isNull) && !isNull(s.order[d.Port][0].place) {
		s.absorb(r, p, d)
	} else if d.Port == left {
		r.emit(s.operator, delta.Delta{ID: d.ID, Values: slices.Concat(d.Values, make([]datum.Value, len(s.functions))), Weight: d.Weight})
	}
}

// absorb records a change. It retracts an output at once, because the row may return at a lower key.
func (s *sequence) absorb(r *Run, p *pending, d *delta.Delta) {
	var key []byte
	peers, err := s.peersKey(s.key(0, groupKey(nil, d.Values, s.keys[d.Port]...), nil), s.order[d.Port], d.Values)
	if err == nil {
		key, err = s.rowKey(peers, d)
	}
	if err != nil {
		r.reject(&operator{label: s.label + d.Port*inputErrors, origin: s.origin}, d, err)
		return
	}
	if s.hasRanks {
		countPeers(r, p, append(peers, afterPeers), d.Weight)
	}
	if d.Port == left && p.retractsOutput(key, d) {
		s.emitRow(r, decodeSequenceRow(r.get(key)), -1)
	}
	p.set(key, d)
}

// peersKey returns the common prefix of the keys of the rows that sort equal to some values.
func (s *sequence) peersKey(partition []byte, order ordering, values []datum.Value) ([]byte, error) {
	key, err := order.key(make([]byte, 0, 32), &delta.Delta{Values: values})
	if s.Reverse {
		invert(key)
	}
	return slices.Concat(partition, []byte{sequenceRow}, key), err
}

func (s *sequence) rowKey(peers []byte, d *delta.Delta) (_ []byte, err error) {
	place, rest := byte(amongPeers), d.ID
	if d.Port == right {
		place = beforePeers
		if s.Strict {
			place = afterPeers
		}
		rest, err = s.ties.key(nil, d)
		if len(peers)+len(rest) > MaxKey+2*maxID {
			err = errLongSortKey()
		}
	} else if s.Reverse {
		rest, err = row.AppendKeyColumn(nil, datum.TextOf(string(d.ID))) // an ID can be a prefix of another
		invert(rest)
	}
	return slices.Concat(peers, []byte{place}, rest), err
}

func invert(key []byte) {
	for i := range key {
		key[i] = ^key[i]
	}
}

// partitionOf returns the prefix that the keys of a partition share.
func (s *sequence) partitionOf(key []byte) []byte {
	start := len(s.key(0, nil, nil)) - 1
	size, n := binary.Uvarint(key[start:])
	return slices.Clip(key[:start+n+int(size)])
}

// countPeers changes the weight of the row that follows a set of peers. If the peers carried the
// count themselves, a new one would change all those after it.
func countPeers(r *Run, p *pending, key []byte, weight int64) {
	if p.build == nil {
		if d := p.get(key); d != nil {
			weight += d.Weight
		} else if raw := r.get(key); raw != nil {
			weight += decodeSequenceRow(raw).Weight
		}
	}
	p.set(key, &delta.Delta{Port: right, Weight: weight})
}

// emitRow emits or retracts the output of a stored left row. A row beyond a Limit has none.
func (s *sequence) emitRow(r *Run, d delta.Delta, weight int64) {
	d.Weight = weight
	if d.Error != "" {
		r.reject(s.operator, &d, errors.New(d.Error))
	} else if len(d.Values) > s.width {
		r.emit(s.operator, d)
	}
}

// decodeSequenceRow returns the row of an entry, whose values end in its results.
func decodeSequenceRow(raw []byte) delta.Delta {
	in := codec.Decoder{Src: raw}
	in.Bytes()
	return decodeDelta(in.Src)
}

// carryOf returns the encoded carry of an entry, which may be nil at the end of a partition.
func (s *sequence) carryOf(e *storage.Entry) []byte {
	if e == nil {
		return s.noCarry
	}
	in := codec.Decoder{Src: e.Value}
	return in.Bytes()
}

func (s *sequence) encode(carries []carry) []byte {
	raw := make([]byte, 0, 48)
	for i := range s.functions {
		raw = s.functions[i].encode(raw, &carries[i])
	}
	return raw
}

func (s *sequence) decode(raw []byte) []carry {
	in, carries := codec.Decoder{Src: raw}, make([]carry, len(s.functions))
	for i := range s.functions {
		s.functions[i].decode(&in, &carries[i])
	}
	delta.Intact(!in.Bad)
	return carries
}
