package http

import (
	"net/http"
	"strings"
	"testing"
)

// TestHeadersForBrowsers checks the security headers of the console. It also checks that
// no cookies are set, because they would allow cross-site request forgery.
func TestHeadersForBrowsers(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	home := s.do(http.MethodGet, "/", http.NoBody).header
	for name, want := range map[string]string{
		"Content-Security-Policy": "frame-ancestors 'none'", "Referrer-Policy": "no-referrer", "X-Content-Type-Options": "nosniff",
	} {
		if !strings.Contains(home.Get(name), want) {
			t.Errorf("%s is %q, want %s", name, home.Get(name), want)
		}
	}
	for _, path := range []string{"/", "/openapi.json", "/metrics", "/v1/auth/me", "/v1/subscribe?poll=0&sql=SELECT+1", "/none"} {
		if cookies := s.do(http.MethodGet, path, http.NoBody).header["Set-Cookie"]; cookies != nil {
			t.Errorf("%s sets %s", path, cookies)
		}
	}
}
