package spill

import (
	"bytes"
	"cmp"
	"slices"

	"kalamlog.dev/kalam/materializer/storage"
)

// Cursor reads a range of some trees in order. They must not change meanwhile, unless they are pinned.
type Cursor struct {
	file     *File
	within   storage.Range
	step     int     // 1, or -1 in reverse
	heads    []*head // sorted by compare
	consumes bool    // blocks are released after they were read
}

// head is the position of a Cursor in one run.
type head struct {
	run       *run
	tree, age int // age is 0 for the newest run
	index, at int // of block in run, and of entry in block
	block     block
	entry     storage.Entry
}

// Scan returns a Cursor at the first entry of a range.
func Scan(f *File, within storage.Range, trees ...Tree) *Cursor {
	c := &Cursor{file: f, within: within, step: 1}
	if within.Reverse {
		c.step = -1
	}
	for i, t := range trees {
		for j := range t.runs {
			r := &t.runs[j]
			if bytes.Compare(r.last, within.Start) < 0 || within.End != nil && r.blocks[0].low >= string(within.End) {
				continue
			}
			if h := (head{run: r, tree: i, age: len(t.runs) - 1 - j}); c.seek(&h) {
				c.heads = append(c.heads, new(h))
			}
		}
	}
	slices.SortFunc(c.heads, c.compare)
	return c
}

func (c *Cursor) compare(a, b *head) int {
	return cmp.Or(c.step*bytes.Compare(a.entry.Key, b.entry.Key), a.tree-b.tree, a.age-b.age)
}

// seek moves h to its first entry, and reports whether there is one.
func (c *Cursor) seek(h *head) bool {
	key := c.within.Start
	if c.within.Reverse {
		key = c.within.End
		if key == nil {
			key = slices.Concat(h.run.last, []byte{0})
		}
	}
	h.index = max(0, h.run.find(key))
	h.block = c.file.read(h.run.blocks[h.index].extent)
	h.at, _ = h.block.find(key)
	if !c.within.Reverse {
		h.at--
	}
	return c.advance(h)
}

// advance moves h to its next entry, and reports whether there is one.
func (c *Cursor) advance(h *head) bool {
	h.at += c.step
	if (h.at < 0 || h.at >= h.block.count()) && !c.nextBlock(h) {
		return false
	}
	h.entry = h.block.entry(h.at)
	if c.within.Reverse {
		return bytes.Compare(h.entry.Key, c.within.Start) >= 0
	}
	return c.within.End == nil || bytes.Compare(h.entry.Key, c.within.End) < 0
}

func (c *Cursor) nextBlock(h *head) bool {
	if c.consumes {
		c.file.release(h.run.blocks[h.index].extent)
	}
	h.index += c.step
	if h.index < 0 || h.index == len(h.run.blocks) {
		return false
	}
	h.block, h.at = c.file.read(h.run.blocks[h.index].extent), 0
	if c.within.Reverse {
		h.at = h.block.count() - 1
	}
	return h.block != nil
}

// Valid reports whether c is at an entry.
func (c *Cursor) Valid() bool { return len(c.heads) > 0 && c.file.err == nil }

// Entry returns the current entry, which may be retained but not modified.
func (c *Cursor) Entry() storage.Entry { return c.heads[0].entry }

// Tree returns the index of the tree that has the current entry.
func (c *Cursor) Tree() int { return c.heads[0].tree }

// Next moves to the next entry.
func (c *Cursor) Next() {
	key, tree := c.Entry().Key, c.Tree()
	for len(c.heads) > 0 && c.Tree() == tree && bytes.Equal(c.Entry().Key, key) {
		h, rest := c.heads[0], c.heads[1:]
		if !c.advance(h) {
			c.heads = rest
			continue
		}
		at, _ := slices.BinarySearchFunc(rest, h, c.compare)
		copy(c.heads, rest[:at])
		c.heads[at] = h
	}
}
