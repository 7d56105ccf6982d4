package rowapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/writeorder"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/service/ingest"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// Post writes the rows of a body of any length. A body of one chunk, or any body with
// atomic=true, is stored atomically. If a longer body fails midway, its first rows remain stored
// and the response reports their number.
func (s *Handler) Post(c echo.Context) error {
	in, done, err := s.newLoader(c)
	if err != nil {
		return err
	}
	defer done()
	if err = in.Run(s.Engine.Scheduler.Begin(c.Request().Context())); err != nil {
		err = s.checkAlreadyApplied(c.Request().Context(), s.failedRequest(c, in), err)
	}
	if _, elsewhere := log.GroupsElsewhere(err); elsewhere && in.Result.Batches == 0 {
		return err // another node can write all of the rows
	}
	s.Metrics.Rows.Add(float64(in.Result.Rows))
	if in.Result.Replayed {
		c.Response().Header().Set("Idempotency-Replayed", "true")
	} else if in.Key != "" {
		c.Response().Header().Set("Idempotency-Since", s.idempotencySince())
	}
	if err == nil && in.Rows.Rows() == 1 && in.Drafter.Mode != rowjson.Delete {
		if etag := writtenETag(&in.Result); etag != "" {
			c.Response().Header()["Etag"] = []string{etag}
		}
	}
	var space [256]byte
	reply, status := s.appendRowsReply(c.Request().Context(), space[:0], c.Request(), in, err)
	return response.Encoded(c, status, append(reply, '\n'))
}

// appendRowsReply appends the response to r after in has written its rows or failed with err.
func (s *Handler) appendRowsReply(ctx context.Context, dst []byte, r *http.Request, in *ingest.Loader, err error) (reply []byte, status int) {
	if err == nil {
		position := in.Result.Position
		if position.IsZero() {
			position = s.Log.Position()
		}
		generated := s.generatedMembers(ctx, in)
		dst = appendWriteReply(dst, &in.Result, position)
		return append(append(dst[:len(dst)-1], generated...), '}'), http.StatusOK
	}
	w, status := response.Describe(r, err)
	if !problem.Is(err, problem.AlreadyApplied) { // this error counts the earlier request's rows
		w.RowsKept = &in.Result.Rows
		if hint := resumeHint(&in.Result); hint != "" {
			w.Hint = strings.TrimPrefix(w.Hint+"; "+hint, "; ")
		}
	}
	failed := writeReplyOf(&in.Result)
	failed.Error = &w
	return append(dst, response.Encode(failed)...), status
}

// newLoader validates everything in a request except its body. done releases the loader's
// resources.
func (s *Handler) newLoader(c echo.Context) (in *ingest.Loader, done func(), err error) {
	r := c.Request()
	caller, ok := identity.FromContext(r.Context())
	if !ok {
		return nil, nil, problem.New(problem.Forbidden, "the request has no caller")
	}
	format, err := parseRowFormat(c)
	if err != nil {
		return nil, nil, err
	}
	drafter, check, err := s.rowDrafterOf(c, caller)
	if err != nil {
		return nil, nil, err
	}
	drafter.Read(&format.options)
	drafter.Watch()
	query := request.Query(c)
	rejects, err := s.rejectsOf(r.Context(), caller, query.Get("rejects"), query.Get(firstRowOption), drafter.Table)
	if err != nil {
		return nil, nil, err
	}
	atomic, err := request.Bool(query.Get("atomic"), "atomic", false)
	if err != nil {
		return nil, nil, err
	}
	if atomic && rejects != nil {
		return nil, nil, problem.New(problem.BadRequest, "atomic and rejects cannot be combined: atomic writes all rows or none")
	}
	key, scope, err := s.rowsKey(&caller, r.Header.Get("Idempotency-Key"))
	if err != nil {
		return nil, nil, err
	}
	body, closeBody, err := s.uploadBody(c, atomic)
	if err != nil {
		return nil, nil, err
	}
	memory, release, err := s.uploadMemory(r, atomic)
	if err != nil {
		closeBody()
		return nil, nil, err
	}
	body = &bufferCounter{body: body, ctx: r.Context(), memory: memory}
	buf := response.TakeBuffer()
	rows, endRows, err := s.rowsOf(r.Context(), format, body, *buf, drafter.Table)
	if err != nil {
		release()
		closeBody()
		return nil, nil, err
	}
	switch rows := rows.(type) {
	case *tabular.JSON:
		rows.End = drafter.End
	case *tabular.CSV:
		if key == "" && rejects == nil { // fingerprints and rejects need the rows as JSON
			rows.Take = drafter.Cells
		}
	}
	in = &ingest.Loader{
		Rows: rows, CSV: format.csv, Drafter: drafter, Write: s.writeWith(check), Key: key, Scope: scope, Caller: caller.Name, Atomic: atomic,
		Order: writeorder.FromContext(r.Context()), Rejects: rejects, KeepFirst: returnsGenerated(drafter), Memory: memory,
	}
	return in, func() {
		endRows()
		response.ReleaseBuffer(buf)
		release()
		closeBody()
	}, nil
}

// rejectsOf opens the rejects table that a request names. It returns nil if the request names none.
func (s *Handler) rejectsOf(ctx context.Context, caller identity.Caller, name, firstRow string, target *catalog.Table) (*ingest.Rejects, error) {
	if name == "" {
		return nil, nil //nolint:nilnil // most requests have none
	}
	first, err := strconv.ParseInt(cmp.Or(firstRow, "1"), 10, 64)
	if err != nil || first < 1 || first > 1<<62 {
		return nil, problem.New(problem.BadRequest, "%s is the number of a row, from 1", firstRowOption)
	}
	namespace, table, ok := strings.Cut(name, ".")
	if !ok {
		namespace, table = target.Namespace, name
	}
	t, err := s.Engine.Table(ctx, identity.Insert, namespace, table)
	if problem.Is(err, problem.UnknownTable) {
		return nil, problem.As(err).WithHint("CREATE TABLE %s.%s (source TEXT, row BIGINT, reason TEXT, text TEXT) WITH (type = 'stream')", namespace, table)
	}
	if err != nil {
		return nil, err
	}
	return ingest.NewRejects(t, target, caller, clock.Micros(s.Clock), s.IDs, first), nil
}

func (s *Handler) rowDrafterOf(c echo.Context, caller identity.Caller) (*rowjson.Drafter, func(context.Context) error, error) {
	mode, err := rowjson.ParseMode(request.Query(c).Get("mode"))
	if err != nil {
		return nil, nil, err
	}
	header := c.Request().Header
	cond, err := rowjson.ParsePrecondition(header.Get("If-Match"), header.Get("If-None-Match"), mode)
	if err != nil {
		return nil, nil, err
	}
	return s.newDrafter(c.Request().Context(), caller, c.Param("namespace"), c.Param("table"), mode, cond)
}

// newDrafter returns a Drafter for a table that the caller may write to.
func (s *Handler) newDrafter(ctx context.Context, caller identity.Caller, namespace, table string, mode rowjson.Mode, cond rowjson.Precondition) (*rowjson.Drafter, func(context.Context) error, error) {
	t, may, check, err := s.Engine.Writable(ctx, caller, rowjson.AccessOf[mode], namespace, table)
	if err != nil {
		return nil, nil, err
	}
	if t.ID < catalog.FirstUserTable {
		return nil, nil, problem.New(problem.Forbidden, "%s is a system table: it is changed by statements alone", t.QualifiedName())
	}
	d := rowjson.NewDrafter(t, caller, clock.Micros(s.Clock), s.IDs, mode, cond)
	d.Columns = may
	if t.KeyAdded || rowjson.FoldedKey(t) != nil {
		d.Locate = func(user datum.Value, places []int, values []datum.Value) ([]datum.Value, error) {
			return s.locate(ctx, t, user, places, values)
		}
	}
	return d, check, nil
}

// writeWith returns a function that writes batches for as long as check authorizes them.
func (s *Handler) writeWith(check func(context.Context) error) func(context.Context, *mutation.Batch) (materializer.WriteReceipt, error) {
	return func(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
		b.Authorize, b.Order = check, writeorder.FromContext(ctx).Retries()
		return s.Engine.Write(ctx, b)
	}
}

// idempotencySince returns the time since which a repeated idempotency key is guaranteed to be
// recognized.
func (s *Handler) idempotencySince() string {
	stats := s.Materializer.IdempotencyStats()
	stats.Dropped = s.Log.Corrected(stats.Dropped)
	since := stats.Since(clock.Micros(s.Clock), s.Writer.IdempotencyLimits().Age)
	return time.UnixMicro(since).UTC().Format(time.RFC3339Nano)
}

// rowsKey returns the internal idempotency key for a caller's row write, and its scope. The key is
// empty if the client gave none.
func (s *Handler) rowsKey(caller *identity.Caller, given string) (key, scope string, err error) {
	if err := request.CheckIdempotencyKey(given); err != nil || given == "" {
		return "", "", err
	}
	key = "rows/" + url.PathEscape(caller.Name) + "/" + given // a name may contain a slash
	return key, s.Engine.Policies().KeyScope(caller, given, ""), nil
}
