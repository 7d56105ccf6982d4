package http

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/service/errorclass"
)

// readRow serves a key read. Most reads take no longer than a handoff to another goroutine, so it
// runs inline unless it may block. The response may be buffered briefly if more requests have
// arrived.
func (k *socket) readRow(ctx context.Context, m *wire.SocketRequest, size int) error {
	if m.AtLeast != "" {
		// A failed send aborts the connection.
		_, err := k.start(ctx, m.ID, size, func() { _ = k.send(k.rowAnswer(ctx, m)) })
		return err
	}
	return k.sendCorked(k.rowAnswer(ctx, m), k.hasBufferedRequest())
}

func (k *socket) rowAnswer(ctx context.Context, m *wire.SocketRequest) []byte {
	began := k.server.clock.Now()
	status := http.StatusOK
	answer := appendAnswer(make([]byte, 0, 512), m.ID, status)
	answer, err := k.appendRow(ctx, answer, m)
	if err != nil {
		answer, status = k.refusal(m.ID, err), errorclass.Of(problemOf(err).Code).Status
	} else {
		answer = append(answer, '}')
	}
	k.server.metrics.observe(http.MethodGet, rowRoute, status, k.server.clock.Now().Sub(began))
	return answer
}

func (k *socket) appendRow(ctx context.Context, dst []byte, m *wire.SocketRequest) ([]byte, error) {
	if caller, ok := identity.FromContext(ctx); ok {
		if err := k.server.quotas.Request(&caller); err != nil {
			return dst, err
		}
	}
	key := strings.Split(m.Key, "/")
	for i := range key {
		var err error
		if key[i], err = url.PathUnescape(key[i]); err != nil {
			return dst, problem.New(problem.BadRequest, "the key is not written as in a URL").WithHint("escape what is special there: %%2F").Because(err)
		}
	}
	if _, err := k.server.position(ctx, m.AtLeast); err != nil {
		return dst, err
	}
	row, err := k.server.findRow(ctx, cmp.Or(m.Namespace, catalog.DefaultNamespace), m.Table, key, false)
	if err != nil {
		return dst, err
	}
	return appendRowReply(dst, &row), nil
}
