package http

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// refusedRows is a write of rows that has failed.
type refusedRows struct {
	namespace, table string
	key              string  // as the client has sent it
	in               *ingest // nil if the body was not read
	catchUp          *log.CatchUp
}

func (s *Server) refusedRequest(c echo.Context, in *ingest) refusedRows {
	return refusedRows{c.Param("namespace"), c.Param("table"), c.Request().Header.Get("Idempotency-Key"), in, s.log.NewCatchUp()}
}

func refusedMessage(m *wire.SocketRequest, in *ingest, catchUp *log.CatchUp) refusedRows {
	return refusedRows{cmp.Or(m.Namespace, materializer.DefaultNamespace), m.Table, m.IdempotencyKey, in, catchUp}
}

// recallingRows passes the errors of a handler that writes rows through recallRows.
func (s *Server) recallingRows(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if err := next(c); err != nil {
			return s.recallRows(c.Request().Context(), s.refusedRequest(c, nil), err)
		}
		return nil
	}
}

// recallRows replaces the refusal of a write if an earlier request with its idempotency key has
// stored the refused rows.
func (s *Server) recallRows(ctx context.Context, w refusedRows, failed error) error {
	caller, _ := identity.FromContext(ctx)
	key, scope, err := s.rowsKey(&caller, w.key)
	if err != nil || key == "" || caller.Name == "" || problem.Is(failed, problem.BadJSON) {
		return failed
	}
	refused, err := materializer.PrepareRecall(ctx, w.catchUp, failed)
	if err != nil || !refused {
		return cmp.Or(err, failed)
	}
	var before kept // the chunks that this request has got answers for
	if w.in != nil {
		before = w.in.kept
	}
	rows, refusal := before.rows, problem.As(failed)
	isTarget := map[log.TableID]bool{}
	for n := before.batches; ; n++ {
		r, found, err := s.materializer.Recall(chunkKey(key, n, scope), clock.Micros(s.clock), s.writer.IdempotencyLimits().Age)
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
	if rows == before.rows {
		return failed
	}
	p := materializer.ErrAlreadyApplied(fmt.Sprintf("was applied (rows stored: %d)", rows), refusal)
	p.Kept = &rows
	return p
}

// explainsRefusal reports whether the request that wrote r to a table may be the one that is refused
// with code now. A refused body has no fingerprint, so a key that is used for another request is
// recognized by the fact that nothing has changed that would cause the refusal.
func (s *Server) explainsRefusal(w refusedRows, r *materializer.Remembered, table log.TableID, code problem.Code) bool {
	t, err := s.materializer.Catalog().Table(w.namespace, w.table)
	named, changed := err == nil && t.ID == table, s.materializer.ChangedSince(table, r.Timestamp)
	if code == problem.IdempotencyMismatch { // the fingerprint covers the table's id
		return !named && changed && w.in != nil && w.in.refused != nil && w.in.sum(w.in.refused, table) == r.Fingerprint
	}
	return changed || named && (code == problem.Forbidden || code == problem.DiskFull)
}

// chunkKey returns the idempotency key of the n-th chunk of a body, from 0.
func chunkKey(key string, n int, scope string) string { return key + "/" + strconv.Itoa(n) + scope }
