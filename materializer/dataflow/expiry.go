package dataflow

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// groupExpiry frees a group or partition that has a window among its keys, or that is a session.
func (c *compiler) groupExpiry(op *operator, keys []int) expiry {
	if op.Session != "" && op.Forgets {
		return op.grouping.gapExpiry()
	}
	if op.Session != "" {
		return c.sessionExpiry(op, keys)
	}
	return expiry{subject: func(d *delta.Delta) []byte { return groupKey(nil, d.Values, keys...) }, free: op.freeGroup, shared: true}
}

// sessionExpiry frees a session when a row of the next one is final. One entry for each value of the
// other keys has the session of the last final row.
func (c *compiler) sessionExpiry(op *operator, keys []int) expiry {
	order := c.ordering(op.inputs[0].fields, []flowplan.Order{{Column: op.Session, NullsFirst: true}})
	others := slices.DeleteFunc(slices.Clone(keys), func(i int) bool { return i == order[0].place })
	subject := func(d *delta.Delta) []byte {
		rank, _ := order.key(nil, &delta.Delta{Values: d.Values}) // an integer or a time, so of fixed length unless NULL
		partition, group := groupKey(nil, d.Values, others...), groupKey(nil, d.Values, keys...)
		return append(codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(nil, rank), partition), group), d.ID...)
	}
	free := func(r *Run, subject []byte) bool {
		in := codec.Decoder{Src: subject}
		in.Bytes()
		key, group := op.key(len(op.Aggregates)+2, in.Bytes(), nil), in.Bytes()
		last := r.get(key)
		if bytes.Equal(last, group) {
			return true
		}
		if last != nil && !op.freeGroup(r, last) {
			return false
		}
		r.set(key, last != nil, group)
		return true
	}
	return expiry{subject: subject, free: free}
}

// freeEntry deletes an entry that is known to exist.
func freeEntry(r *Run, key []byte) bool {
	r.set(key, true, nil)
	return true
}

// sequenceExpiry frees whole partitions or, if they are sorted by the event time, their old rows. The
// carries of the other rows still include those.
func (c *compiler) sequenceExpiry(s *sequence) expiry {
	switch {
	case s.Expires == nil:
		return expiry{}
	case s.freesPartitions():
		return c.groupExpiry(s.operator, s.keys[left])
	case s.Reverse != s.Order[0].Desc:
		return s.forgetting(expiry{subject: func(d *delta.Delta) []byte { return inverted(s.storedKey(d)) }, free: s.freeLast})
	case slices.ContainsFunc(s.Calls, func(c flowplan.Call) bool { return c.Moving }):
		return expiry{subject: s.storedKey, free: s.freeEvicted}
	}
	return s.forgetting(expiry{subject: s.storedKey, free: s.freeFirst})
}

// freesFirst reports whether the first stored row of a partition may have had others before it.
func (s *sequence) freesFirst() bool {
	return s.Expires != nil && !s.freesPartitions() && s.Reverse == s.Order[0].Desc
}

func (s *sequence) freesPartitions() bool {
	return s.Op == flowplan.Window && slices.Contains(s.Keys, s.Expires[0].Column)
}

// marksEnd reports whether a partition has an end marker even if its carry is empty. Otherwise a
// function that an Extension adds could not tell that it has had rows.
func (s *sequence) marksEnd() bool { return s.Op == flowplan.Window && s.freesFirst() && !s.Forgets }

func inverted(key []byte) []byte {
	key = bytes.Clone(key)
	invert(key)
	return key
}

// storedKey returns the key of a row, or nil if the sequence does not store it.
func (s *sequence) storedKey(d *delta.Delta) []byte {
	if s.Op == flowplan.AsOf && slices.ContainsFunc(s.keys[d.Port], func(i int) bool { return d.Values[i].IsNull() }) {
		return nil
	}
	key, err := s.peersKey(s.key(0, groupKey(nil, d.Values, s.keys[d.Port]...), nil), s.order[d.Port], d.Values)
	if err == nil {
		key, err = s.rowKey(key, d)
	}
	if err != nil {
		return nil
	}
	return key
}

// freeFirst deletes the oldest row of a partition, and the number of its peers after the last of them.
func (s *sequence) freeFirst(r *Run, key []byte) bool {
	if s.hasRanks {
		next := r.scan(successor(key), storage.After(s.partitionOf(key)), 1)[0]
		if decodeSequenceRow(next.Value).Port == right {
			freeEntry(r, next.Key)
		}
	}
	return freeEntry(r, key)
}

// freeLast handles a partition that ends with its oldest rows. It keeps as many final rows as a new row
// can affect, and at least one for its carry.
func (s *sequence) freeLast(r *Run, subject []byte) bool {
	key, keep := inverted(subject), 1
	for _, c := range s.Calls {
		keep += int(c.Rows) // a call can read the result of another
	}
	page := r.scan(key, append(s.partitionOf(key), sequenceEnd), keep+1)
	return len(page) <= keep || freeEntry(r, page[keep].Key)
}

// freeEvicted deletes the rows that a final row has moved out of all frames. It waits while a change of
// the next row may be pending.
func (s *sequence) freeEvicted(r *Run, key []byte) bool {
	if !r.Current() {
		return false
	}
	pair := r.scan(key, storage.After(s.partitionOf(key)), 2)
	from, to := s.frameStart(&pair[0]), s.frameStart(&pair[1])
	if bytes.Compare(to, key) > 0 { // no frame has the row itself; it goes last, because a retry reads it
		return r.freeRange(from, key) && s.freeFirst(r, key)
	}
	return r.freeRange(from, to)
}

// frameStart returns the first key that the carry of an entry may have to read.
func (s *sequence) frameStart(e *storage.Entry) []byte {
	start := e.Key
	for _, c := range s.decode(s.carryOf(e)) {
		if len(c.tail) > 0 && bytes.Compare(c.tail, start) < 0 {
			start = c.tail
		}
	}
	return start
}
