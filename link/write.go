package link

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/wire"
)

// Table writes and reads rows of one table. It is safe for concurrent use.
type Table struct {
	client *Client
	name   string
}

// Table returns the table with the name "namespace.table", or "table" in the client's namespace.
func (c *Client) Table(name string) *Table { return &Table{client: c, name: name} }

// Insert stores new rows. It fails if a key exists already.
//
// For this method and those below, rows is anything that encoding/json encodes as an object or as
// an array of objects, such as a struct or a slice of maps, and may have floats that are NaN or
// infinite. A json.RawMessage is sent as it is, and may also have one object after the other.
// Columns that a row does not name get their defaults. Up to about one megabyte of rows is stored
// completely or not at all. If there is more and a row is refused, the rows before it may be stored:
// Error.RowsKept says how many, and Atomic prevents it. The write takes effect once, however often
// the request has to be sent.
func (t *Table) Insert(ctx context.Context, rows any, options ...Option) (wire.WriteReply, error) {
	return t.write(ctx, "insert", rows, options)
}

// Upsert stores rows, in place of those with the same keys.
func (t *Table) Upsert(ctx context.Context, rows any, options ...Option) (wire.WriteReply, error) {
	return t.write(ctx, "upsert", rows, options)
}

// Patch changes the columns that rows name beside their key, and keeps the others.
func (t *Table) Patch(ctx context.Context, rows any, options ...Option) (wire.WriteReply, error) {
	return t.write(ctx, "patch", rows, options)
}

// Delete removes the rows whose keys are in rows.
func (t *Table) Delete(ctx context.Context, rows any, options ...Option) (wire.WriteReply, error) {
	return t.write(ctx, "delete", rows, options)
}

func (t *Table) write(ctx context.Context, mode string, rows any, options []Option) (reply wire.WriteReply, err error) {
	s, err := t.client.settingsFor(forRows, options)
	if err != nil {
		return reply, err
	}
	body, encoded := rows.(json.RawMessage)
	if !encoded {
		if body, err = encode(rows); err != nil {
			return reply, fmt.Errorf("link: rows of %s: %w", t.name, err)
		}
	}
	path := t.path(s) + "?mode=" + mode
	if s.atomic != nil {
		path += "&atomic=" + strconv.FormatBool(*s.atomic)
	}
	r := &request{method: http.MethodPost, path: path, key: s.key, body: body, writes: true}
	err = t.client.again(ctx, s, r, func(ctx context.Context) error {
		reply = wire.WriteReply{}
		return t.client.call(ctx, s, *r, &reply)
	})
	t.client.seen.add(reply.Position)
	return reply, err
}

// tablesPath begins the paths of rows.
const tablesPath = "/v1/tables/"

// path returns the path of the table's rows.
func (t *Table) path(s *settings) string {
	namespace, table, qualified := strings.Cut(t.name, ".")
	if !qualified {
		namespace, table = s.namespace, t.name
		if namespace == "" {
			namespace = "default"
		}
	}
	return tablesPath + url.PathEscape(namespace) + "/" + url.PathEscape(table) + "/rows"
}
