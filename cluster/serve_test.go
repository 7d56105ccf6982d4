package cluster

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
)

func TestCallsAreForPeersOnly(t *testing.T) {
	t.Parallel()
	reached := 0
	calls := peersOnly(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached++ }))
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, pathState, http.NoBody)
	calls.ServeHTTP(httptest.NewRecorder(), r.WithContext(identity.NewContext(r.Context(), identity.Caller{Access: identity.Peer})))
	if reached != 1 {
		t.Error("a node was not answered")
	}
	for name, ctx := range map[string]context.Context{
		"nobody": r.Context(), "a user": identity.NewContext(r.Context(), identity.Caller{Name: "ann", Access: ^identity.Peer}),
	} {
		w := httptest.NewRecorder()
		calls.ServeHTTP(w, r.WithContext(ctx))
		if reached != 1 || w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), `"code":"forbidden"`) {
			t.Errorf("%s is told %d, %s", name, w.Code, w.Body)
		}
	}
	for _, header := range []string{"Origin", "Sec-Fetch-Site"} { // of a web page on the node's machine
		r := r.WithContext(identity.NewContext(r.Context(), identity.Caller{Access: identity.Peer}))
		r.Header = http.Header{header: {"null"}}
		w := httptest.NewRecorder()
		if calls.ServeHTTP(w, r); reached != 1 || !strings.Contains(w.Body.String(), `"code":"forbidden"`) {
			t.Errorf("a page with %s is told %d, %s", header, w.Code, w.Body)
		}
	}
}
