package link

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// Writer returns a Writer that appends events to a stream. It ignores their stream and version
// fields. Unless expected is AnyVersion, it is the current version of the stream, and the writer
// stops with version_conflict if anyone else appends. The options are those of Table.Writer.
func (t *EventTable) Writer(stream any, expected int64, options ...Option) (*Writer, error) {
	start, err := encode(map[string]any{t.StreamColumn: streamValue(stream)})
	if err != nil {
		return nil, fmt.Errorf("link: stream of %s: %w", t.table.name, err)
	}
	w, err := t.table.Writer(options...)
	if err != nil {
		return nil, err
	}
	start = start[:len(start)-1]
	if expected != AnyVersion {
		name, _ := json.Marshal(t.VersionColumn)
		start = fmt.Appendf(start, ",%s:", name)
	}
	w.events = &eventStream{table: t, stream: stream, expected: expected, start: start}
	return w, nil
}

// eventStream makes rows of the events of a Writer.
type eventStream struct {
	table    *EventTable
	stream   any
	expected int64
	start    []byte // of each row, up to the value of its version
}

// check returns an error if the stream is a []byte but its column is not a BLOB. s may be nil.
func (s *eventStream) check(ctx context.Context) (err error) {
	if s == nil {
		return nil
	}
	if _, binary := s.stream.([]byte); binary {
		_, err = s.table.streamParam(ctx, s.stream, nil)
	}
	return err
}

// row returns the row for the writer's n-th event, from 0.
func (s *eventStream) row(event []byte, n int64) []byte {
	const longestVersion = 20
	row := append(make([]byte, 0, len(s.start)+longestVersion+len(event)), s.start...)
	if s.expected != AnyVersion {
		row = strconv.AppendInt(row, s.expected+n+1, 10)
	}
	gjson.ParseBytes(event).ForEach(func(name, value gjson.Result) bool {
		if !strings.EqualFold(name.Str, s.table.StreamColumn) && !strings.EqualFold(name.Str, s.table.VersionColumn) {
			row = append(append(row, ','), name.Raw...)
			row = append(append(row, ':'), value.Raw...)
		}
		return true
	})
	return append(row, '}')
}
