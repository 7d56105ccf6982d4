package rowapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// Get reads one row by its key. The ETag is its version.
func (s *Handler) Get(c echo.Context) error {
	r := c.Request()
	withColumns, err := request.Bool(request.Query(c).Get("columns"), "columns", false)
	if err != nil {
		return err
	}
	namespace, table, segments, err := splitRowPath(r.URL)
	if err != nil {
		return err
	}
	row, err := s.findRequestedRow(c, namespace, table, segments)
	if err != nil {
		return err
	}
	if withColumns {
		return s.replyWithColumns(c, namespace, table, &row)
	}
	etag := etagOf(row.Version)
	c.Response().Header()["Etag"] = []string{etag}
	if r.Header.Get("If-None-Match") == etag {
		return c.NoContent(http.StatusNotModified)
	}
	buf := response.TakeBuffer()
	defer response.ReleaseBuffer(buf)
	return response.Encoded(c, http.StatusOK, append(appendRowReply((*buf)[:0], &row), '\n'))
}

// findRequestedRow calls findRow with the query parameters of a request.
func (s *Handler) findRequestedRow(c echo.Context, namespace, table string, segments []string) (query.Row, error) {
	ctx, asked := c.Request().Context(), request.Query(c)
	inBase64, err := request.Bool(asked.Get("base64"), "base64", false)
	if err != nil {
		return query.Row{}, err
	}
	if _, err := s.Reader.Position(ctx, asked.Get("at_least")); err != nil {
		return query.Row{}, err
	}
	return s.findRow(atleast.WithToken(ctx, asked.Get("at_least")), namespace, table, segments, inBase64)
}

// findRow reads the row whose key is given as path segments. If inBase64 is set, the segments for
// BLOB columns are base64, as in a JSON row, rather than the SQL text form of a BLOB.
func (s *Handler) findRow(ctx context.Context, namespace, table string, segments []string, inBase64 bool) (query.Row, error) {
	t, may, err := s.Engine.TableColumns(ctx, identity.Select, namespace, table)
	if err != nil {
		return query.Row{}, err
	}
	var row query.Row
	key, err := parseKey(t, segments, inBase64)
	isStored := err == nil
	if isStored {
		if row, err = s.Engine.LookupIn(ctx, t, may, key); !problem.Is(err, problem.KeyNotFound) {
			return row, err
		}
	}
	user, former, isFormer := formerKeyIn(t, segments)
	switch folded := rowjson.FoldedKey(t); {
	case folded != nil && (!isStored || len(folded) == 1):
		key, err = s.locateFolded(ctx, t, folded, segments, inBase64)
	case isFormer:
		place, _ := t.FormerKey()
		key, err = s.locate(ctx, t, user, []int{place}, []datum.Value{former})
	default:
		return row, err
	}
	if key == nil {
		return row, cmp.Or[error](err, problem.New(problem.KeyNotFound, "%s has no row with the key %s", t.QualifiedName(), strings.Join(segments, "/")))
	}
	return s.Engine.LookupIn(ctx, t, may, key)
}

// appendRowReply appends row as a wire.RowReply.
func appendRowReply(dst []byte, row *query.Row) []byte {
	dst = append(dst, `{"row":`...)
	dst = response.AppendObject(dst, row.Columns, row.Values)
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendUint(dst, uint64(row.Version), 10)
	if len(row.Warnings) > 0 {
		dst = append(append(dst, `,"warnings":`...), response.Encode(row.Warnings)...)
	}
	dst = append(dst, `,"position":`...)
	return append(jsonscan.AppendString(dst, row.Position.String()), '}')
}

// etagOf returns the ETag for a row version.
func etagOf(version log.Offset) string { return `"` + strconv.FormatUint(uint64(version), 10) + `"` }

// splitRowPath splits /v1/tables/{namespace}/{table}/rows/{key...} before unescaping it, because a
// slash within a key is written as %2F.
func splitRowPath(u *url.URL) (namespace, table string, key []string, err error) {
	parts := strings.Split(strings.TrimPrefix(u.EscapedPath(), Prefix), "/")
	for i, p := range parts {
		if parts[i], err = url.PathUnescape(p); err != nil {
			return "", "", nil, problem.New(problem.BadRequest, "the path does not unescape").Because(err)
		}
	}
	if len(parts) < 4 {
		return "", "", nil, problem.New(problem.NotFound, "no such path")
	}
	return parts[0], parts[1], parts[3:], nil
}

// parseKey converts the segments of a key to the types of t's key columns. The user column of a
// user table may be omitted, in which case Lookup uses the caller.
func parseKey(t *catalog.Table, segments []string, inBase64 bool) ([]datum.Value, error) {
	columns := t.Schema().Key
	if t.Kind == catalog.User && len(segments) == len(columns)-1 {
		columns = columns[1:]
	}
	if len(columns) == 0 {
		return nil, problem.New(problem.Unsupported, "%s has no key", t.QualifiedName())
	}
	return parseColumns(t, columns, segments, inBase64)
}

// parseColumns converts segments to the types of the columns at some places.
func parseColumns(t *catalog.Table, columns []int, segments []string, inBase64 bool) ([]datum.Value, error) {
	s := t.Schema()
	if len(segments) != len(columns) {
		return nil, problem.New(problem.BadRequest, "the key of %s has %d columns, the path has %d", t.QualifiedName(), len(columns), len(segments)).
			WithHint("separate them by a slash; write a slash within a value as %%2F")
	}
	key := make([]datum.Value, len(columns))
	for i, place := range columns {
		v, err := parseKeyColumn(segments[i], s.Columns[place].Type, inBase64)
		if err != nil {
			return nil, datum.InColumn(s.Columns[place].Name, err)
		}
		key[i] = v
	}
	return key, nil
}

func parseKeyColumn(text string, t datum.Type, inBase64 bool) (datum.Value, error) {
	if inBase64 && t.Kind == datum.Blob {
		return datum.FromJSONText(text, t)
	}
	return datum.CastInput(datum.TextOf(text), t)
}

// replyWithColumns sends a row with its column types. Clients need them to distinguish a DECIMAL or
// a DATE from text.
func (s *Handler) replyWithColumns(c echo.Context, namespace, table string, row *query.Row) error {
	t, err := s.Materializer.Catalog().Table(namespace, table)
	if err != nil {
		return err
	}
	columns := []wire.Column{}
	for _, column := range t.Schema().Columns {
		if !column.Hidden && slices.Contains(row.Columns, column.Name) {
			columns = append(columns, wire.Column{Name: column.Name, Type: datum.WireName(column.Type.String())})
		}
	}
	reply := appendRowReply(nil, row)
	reply = append(append(reply[:len(reply)-1], `,"columns":`...), response.Encode(columns)...)
	return response.Encoded(c, http.StatusOK, append(reply, "}\n"...))
}
