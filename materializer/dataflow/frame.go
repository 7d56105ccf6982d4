package dataflow

import (
	"bytes"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// moveFrame removes the rows from a carry that precede the frame of the row with a key, and reports
// whether it has finished. It reads them from the part of the partition that the pass has finished.
func (p *pass) moveFrame(f *windowFunction, c *carry, key []byte, values []datum.Value) bool {
	if f.start.anyUnknown(values) {
		*c = f.unknownCarry()
		c.tail = key
		return true
	}
	if len(c.tail) == 0 {
		c.tail = key
	}
	if f.start == nil {
		for c.rows > f.Rows {
			delta.Intact(p.evict(f, c, key, 1))
		}
		return p.pickAgain(f, c, key)
	}
	start, _ := p.peersKey(p.partition, f.start, values) // it is as long as the row's own
	if bytes.Compare(start, key) > 0 {
		start = key
	}
	for bytes.Compare(c.tail, start) < 0 {
		if !p.evict(f, c, start, p.run.pageSize()) {
			c.tail = start
		} else if p.run.budget <= 0 {
			return false
		}
	}
	return p.pickAgain(f, c, key)
}

// evict removes the first entries of a frame before the key end, and reports whether there may be more.
func (p *pass) evict(f *windowFunction, c *carry, end []byte, limit int) bool {
	page := p.run.scan(c.tail, end, limit)
	for _, e := range page {
		c.tail = successor(e.Key)
		d := decodeSequenceRow(e.Value)
		if d.Port == right {
			continue
		}
		c.rows--
		c.gaps.earlier = 0 // these rows have left before this one
		f.add(c, e.Key, d.Values, -1)
		if bytes.Equal(e.Key, c.key) {
			c.values, c.key, c.unseen = nil, nil, c.tail
		}
	}
	return len(page) == limit
}

// pickAgain searches a frame that has lost its chosen row, and reports whether it has finished.
func (p *pass) pickAgain(f *windowFunction, c *carry, end []byte) bool {
	firstWins := f.Func == flowplan.FirstValue || f.isMovingExtreme() && c.sorted >= c.rows
	for len(c.unseen) > 0 {
		if bytes.Compare(c.unseen, c.tail) < 0 {
			c.unseen = c.tail
		}
		limit := p.run.pageSize()
		if firstWins {
			limit = 1
		}
		page := p.run.scan(c.unseen, end, limit)
		for _, e := range page {
			c.unseen = successor(e.Key)
			if d := decodeSequenceRow(e.Value); d.Port == left {
				f.pick(c, e.Key, d.Values)
			}
		}
		if len(page) < limit || firstWins && len(c.values) > 0 {
			c.unseen = nil
		} else if p.run.budget <= 0 {
			return false
		}
	}
	return true
}
