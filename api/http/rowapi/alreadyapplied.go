package rowapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/labstack/echo/v4"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/service/ingest"
)

// failedWrite describes a write of rows that has failed.
type failedWrite struct {
	namespace, table string
	key              string         // the idempotency key as the client sent it
	in               *ingest.Loader // nil if the body was not read
	catchUp          *log.CatchUp
}

func (s *Handler) failedRequest(c echo.Context, in *ingest.Loader) failedWrite {
	return failedWrite{c.Param("namespace"), c.Param("table"), c.Request().Header.Get("Idempotency-Key"), in, s.Log.NewCatchUp()}
}

func failedMessage(m *wire.SocketRequest, in *ingest.Loader, catchUp *log.CatchUp) failedWrite {
	return failedWrite{cmp.Or(m.Namespace, catalog.DefaultNamespace), m.Table, m.IdempotencyKey, in, catchUp}
}

// WithAlreadyAppliedCheck passes the errors of a handler that writes rows through
// checkAlreadyApplied.
func (s *Handler) WithAlreadyAppliedCheck(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if err := next(c); err != nil {
			return s.checkAlreadyApplied(c.Request().Context(), s.failedRequest(c, nil), err)
		}
		return nil
	}
}

// checkAlreadyApplied replaces the error of a rejected write with already_applied if an earlier
// request with the same idempotency key stored the rejected rows.
func (s *Handler) checkAlreadyApplied(ctx context.Context, w failedWrite, failed error) error {
	caller, _ := identity.FromContext(ctx)
	key, scope, err := s.rowsKey(&caller, w.key)
	if err != nil || key == "" || caller.Name == "" || problem.Is(failed, problem.BadJSON) {
		return failed
	}
	w.catchUp.Limit(groupscope.OfName(s.Materializer, w.namespace, w.table))
	refused, err := materializer.PrepareRecall(ctx, w.catchUp, failed)
	if err != nil || !refused {
		return cmp.Or(err, failed)
	}
	var before ingest.Result // the chunks of this request that succeeded
	if w.in != nil {
		before = w.in.Result
	}
	rows, refusal := before.Rows, problem.As(failed)
	isTarget := map[log.TableID]bool{}
	for n := before.Batches; ; n++ {
		r, found, err := s.Writer.RecallRefused(ctx, ingest.ChunkKey(key, n, scope), clock.Micros(s.Clock), failed)
		if err != nil {
			return err
		}
		if !found {
			break
		}
		for _, a := range r.Applied {
			if !a.Done {
				continue
			}
			id := a.Partition.Table
			if _, known := isTarget[id]; !known {
				isTarget[id] = s.explainsRefusal(w, &r, id, refusal.Code)
			}
			if isTarget[id] {
				rows++
			}
		}
	}
	if rows == before.Rows {
		return failed
	}
	p := materializer.ErrAlreadyApplied(fmt.Sprintf("was applied (rows stored: %d)", rows), refusal)
	p.Kept = &rows
	return p
}

// WasAppliedInFull reports whether the earlier request has stored all rows of m, whose answer is
// already_applied with the rows_kept kept. The body of m must be less than 1 MiB, so that only the
// number of its rows can split it into chunks.
func WasAppliedInFull(m *wire.SocketRequest, kept int64) bool {
	rows := int64(1)
	if body := gjson.ParseBytes(m.Body); body.IsArray() {
		rows = body.Get("#").Int()
	}
	return m.Atomic || rows <= ingest.ChunkRows || kept == rows
}

// explainsRefusal reports whether the request that wrote r to table may be the same one that is now
// rejected with code. A rejected body has no fingerprint, so a key that is reused for a different
// request is recognized by the absence of any change that would explain the rejection.
func (s *Handler) explainsRefusal(w failedWrite, r *materializer.Remembered, table log.TableID, code problem.Code) bool {
	t, err := s.Materializer.Catalog().Table(w.namespace, w.table)
	named, changed := err == nil && t.ID == table, s.Materializer.ChangedSince(table, r.Timestamp)
	if code == problem.IdempotencyMismatch { // the fingerprint covers the table's id
		return !named && changed && w.in != nil && w.in.FailedChunkMatches(table, r.Fingerprint)
	}
	return changed || named && (code == problem.Forbidden || code == problem.DiskFull)
}
