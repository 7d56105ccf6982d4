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
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
)

// AnyVersion is the expected version that appends at the end of a stream.
const AnyVersion = -1

// EventTable appends to and reads the streams of an event table. It is safe for concurrent use.
type EventTable struct {
	// The key columns, "stream" and "version" by default. Set them before the first call.
	StreamColumn, VersionColumn string

	client *Client
	name   string   // quoted
	types  sync.Map // SQL type by lowercase column name
}

// EventTable returns the event table with a name as in Table. Reuse it: it caches the column types.
func (c *Client) EventTable(name string) *EventTable {
	return &EventTable{StreamColumn: "stream", VersionColumn: "version", client: c, name: quoteTable(name)}
}

// Append atomically appends events, which are rows as in Table.Insert, and returns the new version
// of the stream. It ignores their stream and version fields. expected is the current version, 0 for
// a new stream, or AnyVersion. If it is wrong, the *Error has the code version_conflict, and its
// Conflict has the current version.
func (t *EventTable) Append(ctx context.Context, stream any, expected int64, events any, options ...Option) (int64, error) {
	rows, err := eventRows(events)
	if err != nil {
		return 0, fmt.Errorf("link: events of %s: %w", t.name, err)
	}
	fields := make(map[string]json.RawMessage)
	for _, row := range rows {
		maps.Copy(fields, row)
	}
	key, err := t.streamParam(ctx, stream, options)
	if err != nil {
		return 0, err
	}
	names, params := []string{quote(t.StreamColumn)}, []any{streamValue(stream)}
	tuples := slices.Repeat([][]string{{key}}, len(rows))
	if expected != AnyVersion {
		names = append(names, quote(t.VersionColumn))
		for i := range rows {
			params = append(params, expected+int64(i)+1)
			tuples[i] = append(tuples[i], "$"+strconv.Itoa(len(params)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if strings.EqualFold(name, t.StreamColumn) || strings.EqualFold(name, t.VersionColumn) {
			continue
		}
		sqlType, err := t.typeOf(ctx, name, options)
		if err != nil {
			return 0, err
		}
		names = append(names, quote(name))
		for i, row := range rows {
			tuples[i] = append(tuples[i], bindValue(&params, row[name], sqlType))
		}
	}
	values := make([]string, len(rows))
	for i, tuple := range tuples {
		values[i] = strings.Join(tuple, ", ")
	}
	sql := fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s) RETURNING %s",
		t.name, strings.Join(names, ", "), strings.Join(values, "), ("), quote(t.VersionColumn))
	results, err := t.client.Exec(ctx, sql, append(slices.Clip(options), Params(params...))...)
	if err != nil {
		return 0, err
	}
	if len(results[0].Rows) != len(rows) {
		return 0, errors.New("link: the events were appended, but are no longer visible")
	}
	return strconv.ParseInt(string(results[0].Rows[len(rows)-1][0]), 10, 64)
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

// bindValue adds a value to params and returns the expression that stores it without loss.
func bindValue(params *[]any, value json.RawMessage, sqlType string) string {
	element, isList := strings.CutSuffix(sqlType, "[]")
	exact := element == "TEXT" || strings.HasPrefix(element, "DECIMAL") // a number must not pass through DOUBLE
	var items []json.RawMessage
	switch {
	case value == nil:
		return "DEFAULT"
	case isList && json.Unmarshal(value, &items) == nil && len(items) > 0 &&
		(element == "JSON" || element == "BLOB" || (exact || element == "BIGINT") && slices.ContainsFunc(items, isNumber)):
		bound := make([]string, len(items))
		for i, item := range items {
			bound[i] = bindValue(params, item, element) + "::" + element
		}
		return "ARRAY[" + strings.Join(bound, ", ") + "]"
	case sqlType == "JSON" && string(value) != "null", exact && isNumber(value):
		*params = append(*params, string(value))
	default:
		*params = append(*params, value)
	}
	if sqlType == "BLOB" {
		return fmt.Sprintf("from_base64($%d)", len(*params))
	}
	return "$" + strconv.Itoa(len(*params))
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
	if sqlType, err := t.typeOf(ctx, t.StreamColumn, options); sqlType != "BLOB" {
		if _, binary := stream.([]byte); binary && err == nil {
			err = errors.New("link: the stream is a []byte, but its column is not a BLOB")
		}
		return "$1", err
	}
	return "from_base64($1)", nil
}

// typeOf returns the SQL type of a column, or "" if the column does not exist.
func (t *EventTable) typeOf(ctx context.Context, column string, options []Option) (string, error) {
	column = strings.ToLower(column)
	if _, ok := t.types.Load(column); !ok {
		results, err := t.client.Exec(ctx, "SELECT * FROM "+t.name+" LIMIT 0", options...)
		if err != nil {
			return "", err
		}
		for _, c := range results[0].Columns {
			t.types.Store(strings.ToLower(c.Name), c.Type)
		}
	}
	cached, _ := t.types.Load(column)
	sqlType, _ := cached.(string)
	return sqlType, nil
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
	version, comparison, order := quote(t.VersionColumn), ">=", "ASC"
	if r.Backward {
		comparison, order = "<=", "DESC"
	}
	sql := fmt.Sprintf("SELECT * FROM %s WHERE %s = %s", t.name, quote(t.StreamColumn), key)
	if r.From != nil {
		sql += fmt.Sprintf(" AND %s %s $2", version, comparison)
	}
	sql += fmt.Sprintf(" ORDER BY %s %s", version, order)
	if r.Limit != 0 {
		sql += " LIMIT $3"
	}
	return t.client.Query(ctx, sql, append(slices.Clip(options), Params(streamValue(stream), r.From, r.Limit))...)
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func quoteTable(name string) string { return strings.Replace(quote(name), ".", `"."`, 1) }
