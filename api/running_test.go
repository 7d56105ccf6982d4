package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/identity"
)

func TestRunningRequests(t *testing.T) {
	t.Parallel()
	var running runningRequests
	handle := func(h echo.HandlerFunc, user, key string) string {
		ctx := identity.NewContext(t.Context(), identity.Caller{Name: user})
		r, w := httptest.NewRequestWithContext(ctx, http.MethodGet, "/?key="+key, nil), httptest.NewRecorder()
		r.Header.Set("Idempotency-Key", key)
		must(t, h(echo.New().NewContext(r, w)))
		return strings.TrimSpace(w.Body.String())
	}
	const yes, no = `{"running":true}`, `{"running":false}`
	during := handle(running.track(func(c echo.Context) error {
		_, err := io.WriteString(c.Response(), handle(running.answer, "ann", "k")+handle(running.answer, "bob", "k")+handle(running.answer, "ann", "other"))
		return err
	}), "ann", "k")
	if after := handle(running.answer, "ann", "k"); during != yes+no+no || after != no || len(running.counts) > 0 {
		t.Errorf("during the request %s, after it %s", during, after)
	}
}
