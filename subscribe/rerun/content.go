package rerun

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	queryresult "kalamlog.dev/kalam/query/result"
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

// rowOverhead is the size of a result.ListRow.
const rowOverhead = 48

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
	taken := make(map[string]bool, len(columns))
	for i, column := range columns {
		for n := 1; taken[column.Name]; n++ {
			column.Name = columns[i].Name + "_" + strconv.Itoa(n)
		}
		if column.Name == "id" {
			c.key = i
		}
		taken[column.Name], c.columns = true, append(c.columns, column)
		c.members = append(c.members, append(datum.AppendJSON([]byte{','}, datum.TextOf(column.Name)), ':'))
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
	c.Rows, c.bytes = append(c.Rows, result.ListRow{JSON: object, Key: object[from:to]}), c.bytes+len(object)+rowOverhead
	return nil
}

func (*collector) End(queryresult.Summary) error { return nil }

// finish returns the content. Its tag is the same on every node, whichever way the rows were found.
func (c *collector) finish(ordered bool) *content {
	c.Ordered = ordered
	if !ordered {
		slices.SortFunc(c.Rows, func(a, b result.ListRow) int { return bytes.Compare(a.JSON, b.JSON) })
	}
	h := sha256.New()
	h.Write(strconv.AppendBool(nil, ordered))
	for i, column := range c.columns {
		h.Write(append(c.members[i], column.Type...))
	}
	for _, r := range c.Rows {
		h.Write(r.JSON)
	}
	c.tag = tag.Of(binary.BigEndian.Uint64(h.Sum(nil)))
	return new(c.content)
}
