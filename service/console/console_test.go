package console

import (
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"kalamlog.dev/kalam/service/static"
)

func get(c *Console, name string) (*httptest.ResponseRecorder, error) {
	w := httptest.NewRecorder()
	return w, c.Serve(w, httptest.NewRequest(http.MethodGet, Path+name, http.NoBody), name)
}

func TestBundle(t *testing.T) {
	c := newConsole(fstest.MapFS{"dist/index.html": {Data: []byte("{{nonce}}")}, "dist/assets/a-1.js": {Data: []byte("1")}})
	first, _ := get(c, "")
	second, _ := get(c, "")
	nonce := first.Body.String()
	if policy := first.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "'nonce-"+nonce+"'") || nonce == second.Body.String() {
		t.Errorf("nonces %q and %q, policy %q", nonce, second.Body, policy)
	}
	if w, _ := get(c, "assets/a-1.js"); w.Body.String() != "1" || w.Header().Get("Cache-Control") != static.Immutable {
		t.Errorf("asset: %q, %v", w.Body, w.Header())
	}
	for _, name := range []string{"assets/", "assets/b.js", "assets/../index.html", "other"} {
		if _, err := get(c, name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWithoutBundle(t *testing.T) {
	page, _ := embedded.ReadFile("pages/missing.html")
	if w, err := get(newConsole(fstest.MapFS{"pages/missing.html": {Data: page}}), ""); !strings.Contains(w.Body.String(), "make build") {
		t.Errorf("%q, %v", w.Body, err)
	}
}
