package link

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// AnyVersion is the expected version that appends at the end of a stream.
const AnyVersion = -1

// EventTable appends to and reads the streams of an event table. It is safe for concurrent use.
type EventTable struct {
	// The key columns, "stream" and "version" by default. Set them before the first call.
	StreamColumn, VersionColumn string

	table  *Table
	binary atomic.Pointer[bool] // whether the stream column is a BLOB; nil: not known yet
}

// EventTable returns the event table with a name as in Table. Reuse it: its first read fetches the
// type of the stream column.
func (c *Client) EventTable(name string) *EventTable {
	return &EventTable{StreamColumn: "stream", VersionColumn: "version", table: c.Table(name)}
}

// Append atomically appends events, which are rows as in Table.Insert, and returns the new version
// of the stream. It ignores their stream and version fields. expected is the current version, 0 for
// a new stream, or AnyVersion. If it is wrong, the *Error has the code version_conflict, and its
// Conflict has the current version.
func (t *EventTable) Append(ctx context.Context, stream any, expected int64, events any, options ...Option) (int64, error) {
	rows, err := eventRows(events)
	if err != nil {
		return 0, fmt.Errorf("link: events of %s: %w", t.table.name, err)
	}
	if _, binary := stream.([]byte); binary {
		if _, err := t.streamParam(ctx, stream, options); err != nil {
			return 0, err
		}
	}
	key, err := encode(streamValue(stream))
	if err != nil {
		return 0, fmt.Errorf("link: stream of %s: %w", t.table.name, err)
	}
	for i, row := range rows {
		maps.DeleteFunc(row, func(name string, _ json.RawMessage) bool {
			return strings.EqualFold(name, t.StreamColumn) || strings.EqualFold(name, t.VersionColumn)
		})
		if row[t.StreamColumn] = key; expected != AnyVersion {
			row[t.VersionColumn] = strconv.AppendInt(nil, expected+int64(i)+1, 10)
		}
	}
	reply, err := t.table.Insert(ctx, rows, append(slices.Clip(options), Atomic(true))...)
	if err != nil {
		return 0, err
	}
	for _, c := range reply.GeneratedColumns {
		if strings.EqualFold(c.Name, t.VersionColumn) {
			first, err := strconv.ParseInt(string(reply.Generated[0][c.Name]), 10, 64)
			return first + reply.RowCount - 1, err
		}
	}
	return 0, fmt.Errorf("link: the rows are stored, but %s has returned no event version %q", t.table.name, t.VersionColumn)
}

func eventRows(events any) (rows []map[string]json.RawMessage, err error) {
	body, err := encode(events)
	if err != nil {
		return nil, err
	}
	if body[0] == '{' {
		body = fmt.Appendf(nil, "[%s]", body)
	}
	if err := json.Unmarshal(body, &rows); err != nil {
		return nil, err
	}
	if len(rows) == 0 || slices.ContainsFunc(rows, func(row map[string]json.RawMessage) bool { return row == nil }) {
		return nil, errors.New("an event is missing")
	}
	return rows, nil
}

// streamValue returns a number or boolean as text, which the server converts to the type of the column.
func streamValue(stream any) any {
	if b, ok := stream.([]byte); ok {
		return base64.StdEncoding.EncodeToString(b)
	}
	if raw, err := json.Marshal(stream); err == nil && (isNumber(raw) || raw[0] == 't' || raw[0] == 'f') {
		return string(raw)
	}
	return stream
}

func isNumber(value json.RawMessage) bool {
	return value[0] == '-' || '0' <= value[0] && value[0] <= '9'
}

// streamParam returns the expression for a stream that is given as $1.
func (t *EventTable) streamParam(ctx context.Context, stream any, options []Option) (string, error) {
	if t.binary.Load() == nil {
		sql := fmt.Sprintf("SELECT %s FROM %s LIMIT 0", sqlquote.Ident(t.StreamColumn), quoteTable(t.table.name))
		results, err := t.table.client.Exec(ctx, sql, options...)
		if err != nil {
			return "", err
		}
		t.binary.Store(new(results[0].Columns[0].Type == "BLOB"))
	}
	if *t.binary.Load() {
		return "from_base64($1)", nil
	}
	if _, binary := stream.([]byte); binary {
		return "", errors.New("link: the stream is a []byte, but its column is not a BLOB")
	}
	return "$1", nil
}

// Range selects events of a stream. The zero value selects all of them, oldest first.
type Range struct {
	From     *int64 // first version to return; nil: the oldest, or with Backward the newest
	Backward bool
	Limit    int // 0: none
}

// Read returns the events of a stream as Client.Query does.
func (t *EventTable) Read(ctx context.Context, stream any, r Range, options ...Option) iter.Seq2[arrow.RecordBatch, error] {
	key, err := t.streamParam(ctx, stream, options)
	if err != nil {
		return func(yield func(arrow.RecordBatch, error) bool) { yield(nil, err) }
	}
	version, comparison, order := sqlquote.Ident(t.VersionColumn), ">=", "ASC"
	if r.Backward {
		comparison, order = "<=", "DESC"
	}
	sql := fmt.Sprintf("SELECT * FROM %s WHERE %s = %s", quoteTable(t.table.name), sqlquote.Ident(t.StreamColumn), key)
	if r.From != nil {
		sql += fmt.Sprintf(" AND %s %s $2", version, comparison)
	}
	sql += fmt.Sprintf(" ORDER BY %s %s", version, order)
	if r.Limit != 0 {
		sql += " LIMIT $3"
	}
	return t.table.client.Query(ctx, sql, append(slices.Clip(options), Params(streamValue(stream), r.From, r.Limit))...)
}

func quoteTable(name string) string { return strings.Replace(sqlquote.Ident(name), ".", `"."`, 1) }
