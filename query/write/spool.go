package write

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/write/scratch"
)

// Spool holds any number of mutations until they are evaluated.
type Spool struct {
	records *scratch.Spool
	rows    int64
	table   log.TableID // of a mutation
	probes  bool        // as in proposal
	removes bool        // a proposal has had a Remove
	twice   error       // for a row that is named twice; if nil, only its first mutation counts

	key, value []byte // buffers
}

// spooled is a mutation with what its statement knows about it.
type spooled struct {
	mutation.Mutation
	section   byte
	size      int           // of its record
	line      int64         // of COPY, else 0
	successor []byte        // the new row, in sectionLeaving
	others    []datum.Value // as in returning.Clause
}

// The sections of a Spool, in their order. The key of a record is its section, followed by the
// identity of its row unless the mutations keep their order.
const (
	sectionTargets = iota // conflict targets, which have no mutation
	sectionLeaving        // the removals of rows that get other keys
	sectionRows
)

// NewSpool returns an empty Spool. The caller must close it.
func (x *Interactive) NewSpool() *Spool { return &Spool{records: x.engine.Disk.New()} }

// Add appends a copy of m.
func (s *Spool) Add(m mutation.Mutation) error {
	s.rows++
	return s.put(&spooled{Mutation: m, section: sectionRows}, nil)
}

// Each calls f with the mutations, which it may keep.
func (s *Spool) Each(f func(mutation.Mutation) error) error {
	return s.each(func(r *spooled) error { return f(r.Mutation) })
}

// Close discards the mutations. s may be nil.
func (s *Spool) Close() {
	if s != nil {
		s.records.Close()
	}
}

// addProposal adds the mutations of b, which has no End. others are as in returning.Clause.
func (s *Spool) addProposal(b *proposal, others [][]datum.Value) error {
	s.twice, s.probes = cmp.Or(b.twice, s.twice), s.probes || b.probes
	s.removes = s.removes || slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool { return m.Op == mutation.Remove })
	for target := range b.targets {
		if err := s.records.Add(append([]byte{sectionTargets}, target...), nil); err != nil {
			return err
		}
	}
	all, removals := b.Mutations, map[int]*mutation.Mutation{}
	for _, link := range b.links {
		removals[len(all)-link.Insert] = &all[len(all)-link.Remove]
	}
	for i := b.silent; i < len(all); i++ {
		r := spooled{Mutation: all[i], section: sectionRows}
		if b.lines != nil {
			r.line = b.lines[i]
		}
		if others != nil {
			r.others = others[i-b.silent]
		}
		if !continuesRow(all[:i], &all[i]) {
			s.rows++
		}
		if err := s.addRow(b, &r, removals[i]); err != nil {
			return err
		}
	}
	return nil
}

// addRow adds a mutation of b, with the removal from the old key if the row gets another.
func (s *Spool) addRow(b *proposal, r *spooled, removal *mutation.Mutation) error {
	switch {
	case removal != nil:
		return cmp.Or(s.put(&spooled{Mutation: *removal, section: sectionLeaving, successor: r.Row}, removal), s.put(r, removal))
	case b.moves: // a later match of the row must not remove it
		return cmp.Or(s.records.Add(s.keyOf(sectionLeaving, &r.Mutation), nil), s.put(r, &r.Mutation))
	case b.searched:
		return s.put(r, &r.Mutation)
	}
	return s.put(r, nil)
}

func (s *Spool) keyOf(section byte, origin *mutation.Mutation) []byte {
	s.key = append(s.key[:0], section)
	if origin != nil && len(origin.Key) > 0 {
		s.key = append(binary.BigEndian.AppendUint16(s.key, uint16(origin.Partition.ID)), origin.Key...)
	}
	return s.key
}

// put adds r. If origin is not nil, r is sorted by the address of that mutation.
func (s *Spool) put(r *spooled, origin *mutation.Mutation) error {
	s.table = r.Partition.Table
	others := scratch.AppendValues(nil, r.others)
	head := uint64(r.line) << 1
	if r.Moved {
		head |= 1
	}
	v := binary.AppendUvarint(s.value[:0], head)
	v = append(binary.AppendUvarint(v, uint64(len(r.successor))), r.successor...)
	v = append(binary.AppendUvarint(v, uint64(len(others))), others...)
	s.value = mutation.AppendBatch(v, &mutation.Batch{Mutations: []mutation.Mutation{r.Mutation}})
	return s.records.Add(s.keyOf(r.section, origin), s.value)
}

// each calls f with the mutations in their order. The pointer is valid during the call.
func (s *Spool) each(f func(*spooled) error) error {
	var last []byte
	var d spoolDecoder
	return s.records.Each(func(key, value []byte) error {
		if len(key) > 1 && bytes.Equal(key, last) {
			return s.twice
		}
		last = append(last[:0], key...)
		if len(value) == 0 {
			return nil
		}
		if err := d.decode(key[0], bytes.Clone(value)); err != nil {
			return fmt.Errorf("decode spooled mutation: %w", err)
		}
		return f(&d.row)
	})
}

// spoolDecoder decodes the records of a Spool. Consecutive mutations share their equal expressions.
type spoolDecoder struct {
	row    spooled
	reader mutation.BatchReader
	nodes  []decodedNode // the condition, then the assignments
	err    error
}

type decodedNode struct {
	raw  []byte
	node expr.Node
}

func (d *spoolDecoder) decode(section byte, value []byte) error {
	number := func() uint64 {
		n, size := binary.Uvarint(value)
		value = value[size:]
		return n
	}
	field := func() (f []byte) {
		n := number()
		f, value = value[:n], value[n:]
		return f
	}
	r := &d.row
	r.size = len(value)
	head := number()
	r.section, r.line, r.successor = section, int64(head>>1), field()
	r.others, d.err = scratch.DecodeValues(nil, field())
	if err := d.reader.Reset(value); err != nil {
		return err
	}
	m, err := d.reader.Next()
	if err != nil {
		return err
	}
	r.Mutation = mutation.Mutation{
		Op: m.Op, Partition: m.Partition, Schema: m.Schema, Key: m.Key, Row: m.Row, Where: d.node(0, m.Where), Version: m.Version, Miss: m.Miss,
		Moved: head&1 != 0,
	}
	for i, a := range m.Set {
		r.Set = append(r.Set, mutation.Assignment{Column: a.Column, Expr: d.node(1+i, a.Expr)})
	}
	return d.err
}

func (d *spoolDecoder) node(i int, raw []byte) expr.Node {
	if i == len(d.nodes) {
		d.nodes = append(d.nodes, decodedNode{})
	}
	if raw == nil {
		return nil
	}
	n := &d.nodes[i]
	if d.err == nil && !bytes.Equal(n.raw, raw) {
		n.raw = raw
		n.node, d.err = expr.Decode(raw)
	}
	return n.node
}
