package dataflow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// MaxLimit is the largest Limit of a Top node.
const MaxLimit = 1000

// The parts of the state of a Top node.
const (
	topLeaders = iota // one entry with the first rows of a group
	topOthers         // one entry for each other row, if the input can retract rows
)

// top keeps the first rows of each group.
type top struct {
	*operator
	keys     []int
	order    ordering
	retracts bool
	failing  operator // has the origin of the input
}

// ranking is a group that a Run changes. Its entries have a sort key and an encoded row.
type ranking struct {
	id              []byte
	others          int64
	before, leaders []storage.Entry
}

func (c *compiler) top(op *operator) {
	t := &top{operator: op, order: c.ordering(op.fields, op.Order), retracts: !op.appendOnly, failing: *op}
	t.keys, _ = c.columns(op.fields, op.Keys)
	if op.Name != "" {
		op.fields = withField(op.fields, op.Name, datum.Type{Kind: datum.BigInt})
	}
	op.appendOnly, op.origin, op.revises, op.drain = false, -1, true, t.drainRows
	op.top = t
	c.withTimers(op, c.groupExpiry(op, t.keys))
}

func (t *top) drainRows(r *Run) bool {
	var changed []*ranking
	var id []byte
	byID := map[string]*ranking{}
	for d := range r.queues.input(t.operator) {
		key, err := t.order.key(r.bytes.Make(32)[:0], d)
		if err != nil {
			r.reject(&t.failing, d, err)
			continue
		}
		id = groupKey(id, d.Values, t.keys...)
		g := byID[string(id)]
		if g == nil {
			g = t.load(r, r.bytes.Clone(id))
			byID[string(id)], changed = g, append(changed, g)
		}
		if d.Weight > 0 {
			t.insert(r, g, key, d)
		} else {
			t.remove(r, g, key)
		}
	}
	for _, g := range changed { // first, because a row keeps its ID when it moves to another group
		t.emitMissing(r, g, g.before, g.leaders, -1)
	}
	for _, g := range changed {
		t.save(r, g)
	}
	return r.queues.drained(t.operator)
}

func (t *top) load(r *Run, id []byte) *ranking {
	return decodeRanking(id, r.get(r.briefKey(t.operator, topLeaders, id, nil)))
}

func decodeRanking(id, raw []byte) *ranking {
	g := &ranking{id: id}
	if raw != nil {
		in := codec.Decoder{Src: raw}
		for g.others = in.Varint(); len(in.Src) > 0; delta.Intact(!in.Bad) {
			g.before = append(g.before, storage.Entry{Key: in.Bytes(), Value: in.Bytes()})
		}
	}
	g.leaders = slices.Clone(g.before)
	return g
}

func rankOf(entries []storage.Entry, key []byte) (int, bool) {
	return slices.BinarySearchFunc(entries, key, func(e storage.Entry, key []byte) int { return bytes.Compare(e.Key, key) })
}

func (t *top) insert(r *Run, g *ranking, key []byte, d *delta.Delta) {
	rank, _ := rankOf(g.leaders, key)
	if rank == t.Limit && !t.retracts {
		return
	}
	value := delta.AppendValues(binary.AppendUvarint(nil, uint64(len(d.ID))), d.Values)
	if g.leaders = slices.Insert(g.leaders, rank, storage.Entry{Key: key, Value: value}); len(g.leaders) <= t.Limit {
		return
	}
	if last := g.leaders[t.Limit]; t.retracts {
		r.set(t.key(topOthers, g.id, last.Key), false, last.Value)
		g.others++
	}
	g.leaders = g.leaders[:t.Limit]
}

func (t *top) remove(r *Run, g *ranking, key []byte) {
	rank, leads := rankOf(g.leaders, key)
	if !leads {
		r.set(t.key(topOthers, g.id, key), true, nil)
		g.others--
		return
	}
	if g.others > 0 {
		prefix := t.key(topOthers, g.id, nil)
		next := r.scan(slices.Concat(prefix, g.leaders[t.Limit-1].Key), storage.After(prefix), 1)[0]
		r.set(next.Key, true, nil)
		g.leaders = append(g.leaders, storage.Entry{Key: next.Key[len(prefix):], Value: next.Value})
		g.others--
	}
	g.leaders = slices.Delete(g.leaders, rank, rank+1)
}

func (t *top) save(r *Run, g *ranking) {
	if t.emitMissing(r, g, g.leaders, g.before, 1) == 0 && !t.retracts {
		return
	}
	raw := binary.AppendVarint(r.scratch.entry[:0], g.others)
	for _, e := range g.leaders {
		raw = codec.AppendBytes(codec.AppendBytes(raw, e.Key), e.Value)
	}
	r.scratch.entry = raw
	if len(g.leaders) == 0 {
		raw = nil
	}
	r.set(r.briefKey(t.operator, topLeaders, g.id, nil), len(g.before) > 0, bytes.Clone(raw))
}

// emitMissing emits the rows that others lacks or numbers differently, and returns their count.
func (t *top) emitMissing(r *Run, g *ranking, rows, others []storage.Entry, weight int64) (count int) {
	for rank, e := range rows {
		if i, ok := rankOf(others, e.Key); ok && bytes.Equal(others[i].Value, e.Value) && (i == rank || t.Name == "") {
			continue
		}
		d := rankedRow(r, e)
		d.Weight = weight
		if t.Limit == 1 && t.Identity == 0 {
			d.ID = g.id // a new first row updates the group's row
		}
		if t.Name != "" {
			d.Values = append(append(r.values.Make(len(d.Values) + 1)[:0], d.Values...), datum.IntOf(datum.BigInt, int64(rank+1)))
		}
		r.emit(t.operator, d)
		count++
	}
	return count
}

// rankedRow decodes an entry of a ranking.
func rankedRow(r *Run, e storage.Entry) delta.Delta {
	in := codec.Decoder{Src: e.Value}
	d := delta.Delta{ID: e.Key[len(e.Key)-int(in.UpTo(uint64(len(e.Key)))):]}
	d.Values = r.readValues(&in)
	delta.Intact(!in.Bad)
	return d
}
