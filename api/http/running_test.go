package http

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/security/identity"
)

func TestRunningRequests(t *testing.T) {
	t.Parallel()
	running := runningRequests{scope: func(c *identity.Caller, _, _ string) string { return c.Login.Claims }}
	handle := func(h echo.HandlerFunc, user, key string) string {
		name, claims, _ := strings.Cut(user, " ")
		ctx := identity.NewContext(t.Context(), identity.Caller{Name: name, Login: identity.Login{Claims: claims}})
		r, w := httptest.NewRequestWithContext(ctx, http.MethodGet, "/?key="+key, nil), httptest.NewRecorder()
		r.Header.Set("Idempotency-Key", key)
		must(t, h(echo.New().NewContext(r, w)))
		return strings.TrimSpace(w.Body.String())
	}
	const yes, no = `{"running":true}`, `{"running":false}`
	during := handle(running.track(func(c echo.Context) error {
		_, err := io.WriteString(c.Response(), handle(running.answer, "ann", "k")+handle(running.answer, "bob", "k")+handle(running.answer, "ann", "other")+
			handle(running.answer, `ann {"tenant":"b"}`, "k"))
		return err
	}), "ann", "k")
	if after := handle(running.answer, "ann", "k"); during != yes+no+no+no || after != no || len(running.counts) > 0 {
		t.Errorf("during the request %s, after it %s", during, after)
	}
}
