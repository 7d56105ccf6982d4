package loader

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
)

// The server writes a part within these limits as one batch: all of it or nothing.
const (
	partRows  = 1000
	partBytes = 768 << 10
)

// partKind is what the rows of a part are.
type partKind uint8

const (
	newRows     partKind = iota // consecutive rows of the file
	retriedRow                  // a row that an earlier run has set aside; it is not set aside twice
	refusedRows                 // rows that the loader refuses, as rows of the table of rejects
)

// part is the rows of one request.
type part struct {
	kind   partKind
	body   []byte
	places []int   // of its rows in the file, from 0
	lines  []int64 // of its rows in the file; 0 if the format has none
	read   int64   // how much of the file had been read when it was complete
}

// cutter divides the rows that are still to be written into parts.
type cutter struct {
	*job
	rows     *reader
	emit     func(*part) bool // reports whether to go on
	open     [refusedRows + 1]*part
	verbatim bool
	encoded  []byte
	stopped  bool
	boundary int // the place after the rows of the last pending request
	skipped  sum // rows that needed no request
}

// cut reads the file and emits its parts.
func (c *cutter) cut() error {
	if o, ok := c.rows.rows.(*objects); ok {
		c.verbatim = true
		for i := range c.fields {
			c.verbatim = c.verbatim && (c.written.Shape.Into != "" || c.fields[i].verbatim())
		}
		o.whole = c.verbatim && c.fault == nil
	}
	var err error
	for place := 0; place < len(c.hashes) && err == nil && !c.stopped; place++ {
		var r *row
		if r, err = c.rows.next(); errors.Is(err, io.EOF) || err == nil && r.hash^c.seed != c.hashes[place] {
			return errors.New("the file has changed while it was being loaded")
		}
		if err == nil {
			err = c.add(place, r)
		}
	}
	c.flush(newRows)
	c.flush(refusedRows)
	return err
}

func (c *cutter) add(place int, r *row) error {
	if e := c.pending[place]; e != nil {
		c.flush(newRows)
		c.boundary = place + int(e.rows())
	} else if place == c.boundary {
		c.flush(newRows)
	}
	if c.known[place] {
		c.skipped.known++
		return nil
	}
	object, fault := r.object, r.fault
	if fault == nil && !c.verbatim {
		object, fault = appendRow(c.encoded[:0], r, c.fields)
		c.encoded = object
	}
	retried := c.setAside[c.hashes[place]] > 0
	if retried {
		c.setAside[c.hashes[place]]--
	}
	switch {
	case fault != nil && c.rejects == nil:
		return fmt.Errorf("%s%w", tabular.RowPrefix(int64(place+1)), explain(fault))
	case fault != nil && retried:
		c.skipped.rejected++
	case fault != nil:
		c.append(refusedRows, place, r, c.rejection(place, r, fault))
	case retried:
		c.append(retriedRow, place, r, object)
		c.flush(retriedRow)
	default:
		c.append(newRows, place, r, object)
	}
	return nil
}

func (c *cutter) append(kind partKind, place int, r *row, object []byte) {
	if p := c.open[kind]; p != nil {
		if len(p.places) == partRows || len(p.body)+len(object) > partBytes || kind == newRows && p.places[len(p.places)-1] != place-1 {
			c.flush(kind)
		}
	}
	if c.open[kind] == nil {
		c.open[kind] = &part{kind: kind}
	}
	p := c.open[kind]
	p.body, p.places, p.lines = append(append(p.body, object...), '\n'), append(p.places, place), append(p.lines, r.line)
}

func (c *cutter) flush(kind partKind) {
	if p := c.open[kind]; p != nil && !c.stopped {
		p.read = c.rows.read()
		c.stopped = !c.emit(p)
	}
	c.open[kind] = nil
}

// rejection returns the row of the table of rejects for a row that the loader refuses.
func (c *cutter) rejection(place int, r *row, fault error) []byte {
	reason := fault.Error()
	if p := problem.As(fault); p != nil {
		reason = p.BareMessage() + choice(p.Hint != "", " ("+optionsAsFlags.Replace(p.Hint)+")")
	}
	object := []byte(`{"row":` + strconv.Itoa(place+1))
	for _, m := range [][2]string{{"source", c.namespace + "." + c.name}, {"reason", reason}, {"text", cut(r.String(), maxRow/8)}} {
		object = jsontext.AppendString(append(object, `,"`+m[0]+`":`...), []byte(strings.ToValidUTF8(m[1], "\ufffd")))
	}
	return append(object, '}')
}
