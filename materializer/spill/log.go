package spill

import "iter"

// Log is a sequence of records, which must encode their own length. The zero value is empty.
type Log struct {
	pages []extent
	tail  []byte
}

// Position is a place between two records of a Log. The zero value is the beginning.
type Position struct{ page, offset int }

// Before reports whether p precedes q.
func (p Position) Before(q Position) bool {
	return p.page < q.page || p.page == q.page && p.offset < q.offset
}

// End returns the position of the next record.
func (l *Log) End() Position { return Position{len(l.pages), len(l.tail)} }

// Append adds the records that encode appends to its argument.
func (l *Log) Append(f *File, encode func([]byte) []byte) {
	l.tail = encode(l.tail)
	if len(l.tail) > 2*f.options.BlockBytes {
		l.flush(f)
	}
}

func (l *Log) flush(f *File) {
	if len(l.tail) > 0 { // a copy of l may still use the buffer
		l.pages, l.tail = append(l.pages, f.write(l.tail)), make([]byte, 0, f.options.BlockBytes*9/4)
	}
}

// Extend adds the records of another Log, without copying those in the file.
func (l *Log) Extend(f *File, other *Log) {
	if len(other.pages) > 0 {
		l.flush(f)
		l.pages = append(l.pages, other.pages...)
	}
	l.Append(f, func(dst []byte) []byte { return append(dst, other.tail...) })
}

// Pages yields the records from a position on, several at a time. They are valid until File.Rewind.
func (l *Log) Pages(f *File, from Position) iter.Seq[[]byte] {
	pages, tail := l.pages[from.page:], l.tail
	return func(yield func([]byte) bool) {
		skip := from.offset
		for _, e := range pages {
			if page := f.read(e); page == nil || !yield(page[skip:]) {
				return
			}
			skip = 0
		}
		yield(tail[skip:])
	}
}
