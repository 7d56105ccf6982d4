package rerun

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"math/bits"
	"slices"
	"strconv"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	queryresult "kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/subscribe/result"
	"kalamlog.dev/kalam/subscribe/tag"
)

// content is the outcome of an execution as a subscriber sees it. It is immutable.
type content struct {
	result.List
	columns []queryresult.Column
	tag     log.Tag // a hash of the columns and rows
	bytes   int
}

func (c *content) eachColumn(yield func(name, typ string) bool) {
	for _, column := range c.columns {
		if !yield(column.Name, column.Type) {
			return
		}
	}
}

const (
	limitedOverhead = 48  // bytes that a row counts toward Options.ResultBytes, beyond its text
	rowOverhead     = 160 // further bytes of a row, with its order and its part
)

// serials counts the executions.
var serials atomic.Uint64

// collector is the sink that builds a content.
type collector struct {
	content
	limit   int
	members [][]byte // `,"name":` for each column
	key     int      // the column of result.ListRow.Key
	buf     []byte
}

// Begin gives repeated names a suffix, because rows are sent as objects.
func (c *collector) Begin(columns []queryresult.Column) error {
	*c = collector{limit: c.limit}
	c.Serial = serials.Add(1)
	taken := make(map[string]bool, len(columns))
	for i, column := range columns {
		for n := 1; taken[column.Name]; n++ {
			column.Name = columns[i].Name + "_" + strconv.Itoa(n)
		}
		if column.Name == "id" {
			c.key = i
		}
		taken[column.Name], c.columns = true, append(c.columns, column)
		c.members = append(c.members, memberOf(column.Name))
	}
	return nil
}

func (c *collector) Row(values []datum.Value) error {
	var from, to int
	c.buf = c.buf[:0]
	for i, v := range values {
		start := len(c.buf)
		c.buf = datum.AppendJSON(append(c.buf, c.members[i]...), v)
		if i == c.key {
			from, to = start, len(c.buf)
		}
		if c.bytes+len(c.buf) > c.limit {
			return problem.New(problem.BodyTooLarge, "the live result takes more than %d bytes of memory", c.limit).
				WithHint("add a condition or a LIMIT, subscribe to a materialized view, or raise limits.live_result")
		}
	}
	object := slices.Concat([]byte{'{'}, c.buf[1:], []byte{'}'})
	row := &result.ListRow{JSON: object, Key: object[from:to], Serial: c.Serial}
	c.Rows, c.bytes = append(c.Rows, row), c.bytes+len(object)+limitedOverhead
	return nil
}

func (*collector) End(queryresult.Summary) error { return nil }

// finish returns the content with some rows, which it sorts unless they are ordered or sorted. Its tag is the
// same on every node, whichever way the rows were found.
func (c *collector) finish(rows []*result.ListRow, ordered, sorted bool) *content {
	if !ordered && !sorted {
		rows = slices.SortedFunc(slices.Values(rows), compareText)
	}
	c.Rows, c.Ordered = rows, ordered
	if len(rows) <= maxHashedRows {
		c.tag = c.tagOfText()
	} else {
		c.tag = c.tagOfDigests()
	}
	return new(c.content)
}

// maxHashedRows is the size of a result up to which each version hashes the text of all rows.
const maxHashedRows = 256

func (c *content) tagOfText() log.Tag {
	h := c.hashColumns()
	for _, r := range c.Rows {
		h.Write(r.JSON)
	}
	return tag.Of(binary.BigEndian.Uint64(h.Sum(nil)))
}

func (c *content) tagOfDigests() log.Tag {
	mixed := uint64(len(c.Rows))
	for _, r := range c.Rows {
		if r.Digest == 0 {
			sum := sha256.Sum256(r.JSON)
			r.Digest = binary.BigEndian.Uint64(sum[:])
		}
		mixed = bits.RotateLeft64((mixed^r.Digest)*0x9e3779b97f4a7c15, 29)
	}
	h := c.hashColumns()
	h.Write(binary.BigEndian.AppendUint64(nil, mixed))
	return tag.Of(binary.BigEndian.Uint64(h.Sum(nil)))
}

func compareText(a, b *result.ListRow) int { return bytes.Compare(a.JSON, b.JSON) }

func (c *content) hashColumns() hash.Hash {
	h := sha256.New()
	h.Write(strconv.AppendBool(nil, c.Ordered))
	for _, column := range c.columns {
		h.Write(append(memberOf(column.Name), column.Type...))
	}
	return h
}

func memberOf(name string) []byte {
	return append(datum.AppendJSON([]byte{','}, datum.TextOf(name)), ':')
}

// hasTag also recognizes the tags of release 0.4, which always hash the text.
func (c *content) hasTag(t log.Tag) bool {
	return t == c.tag || len(c.Rows) > maxHashedRows && t == c.tagOfText()
}
