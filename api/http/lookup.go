package http

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
)

// getRow reads one row by its key. The ETag is its version.
func (s *Server) getRow(c echo.Context) error {
	r := c.Request()
	namespace, table, segments, err := splitRowPath(r.URL)
	if err != nil {
		return err
	}
	row, err := s.findRequestedRow(c, namespace, table, segments)
	if err != nil {
		return err
	}
	etag := etagOf(row.Version)
	c.Response().Header()["Etag"] = []string{etag}
	if r.Header.Get("If-None-Match") == etag {
		return c.NoContent(http.StatusNotModified)
	}
	buf := s.buffers.Get().(*[]byte)
	defer s.buffers.Put(buf)
	s.replyJSON(c, http.StatusOK, append(appendRowReply((*buf)[:0], &row), '\n'))
	return nil
}

// findRequestedRow calls findRow with the query parameters of a request.
func (s *Server) findRequestedRow(c echo.Context, namespace, table string, segments []string) (query.Row, error) {
	ctx, asked := c.Request().Context(), queryOf(c)
	inBase64, err := boolParam(asked.Get("base64"), "base64", false)
	if err != nil {
		return query.Row{}, err
	}
	if _, err := s.position(ctx, asked.Get("at_least")); err != nil {
		return query.Row{}, err
	}
	return s.findRow(ctx, namespace, table, segments, inBase64)
}

// findRow reads the row whose key is given as path segments. If inBase64 is set, the segments for
// BLOB columns are base64, as in a JSON row, rather than the SQL text form of a BLOB.
func (s *Server) findRow(ctx context.Context, namespace, table string, segments []string, inBase64 bool) (query.Row, error) {
	t, may, err := s.engine.TableColumns(ctx, identity.Select, namespace, table)
	if err != nil {
		return query.Row{}, err
	}
	key, err := parseKey(t, segments, inBase64)
	if err != nil {
		return query.Row{}, err
	}
	return s.engine.LookupIn(ctx, t, may, key)
}

// appendRowReply appends row as a wire.RowReply.
func appendRowReply(dst []byte, row *query.Row) []byte {
	dst = append(dst, `{"row":`...)
	dst = appendObject(dst, row.Columns, row.Values)
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendUint(dst, uint64(row.Version), 10)
	dst = append(dst, `,"position":`...)
	return append(appendString(dst, row.Position.String()), '}')
}

// etagOf returns the ETag for a row version.
func etagOf(version log.Offset) string { return `"` + strconv.FormatUint(uint64(version), 10) + `"` }

// latest is the position token for all writes acknowledged so far by any node.
const latest = "latest"

// position parses a client's position token and waits until this node can read at that position. An
// empty token is the zero position. The caller is then checked again, because entries applied
// during the wait may have revoked its credentials.
func (s *Server) position(ctx context.Context, token string) (log.Position, error) {
	if token == "" {
		return log.Position{}, nil
	}
	p, err := s.reach(ctx, token)
	if err != nil {
		return p, err
	}
	return p, s.checkCallerAgain(ctx)
}

func (s *Server) reach(ctx context.Context, token string) (log.Position, error) {
	if token == latest {
		return s.log.Latest(ctx)
	}
	p, err := log.ParsePosition(token)
	if err != nil {
		return p, err
	}
	return p, s.log.Reach(ctx, p)
}

// splitRowPath splits /v1/tables/{namespace}/{table}/rows/{key...} before unescaping it, because a
// slash within a key is written as %2F.
func splitRowPath(u *url.URL) (namespace, table string, key []string, err error) {
	parts := strings.Split(strings.TrimPrefix(u.EscapedPath(), rowsPrefix), "/")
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
	s := t.Schema()
	columns := s.Key
	if t.Kind == catalog.User && len(segments) == len(columns)-1 {
		columns = columns[1:]
	}
	if len(columns) == 0 {
		return nil, problem.New(problem.Unsupported, "%s has no key", t.QualifiedName())
	}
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

// appendObject appends a row as a JSON object.
func appendObject(dst []byte, columns []string, values []datum.Value) []byte {
	dst = append(dst, '{')
	for i, name := range columns {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendString(dst, name)
		dst = append(dst, ':')
		dst = datum.AppendJSON(dst, values[i])
	}
	return append(dst, '}')
}

func appendString(dst []byte, s string) []byte { return datum.AppendJSON(dst, datum.TextOf(s)) }
