package http1

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

// BenchmarkRoundTrip compares a small request over net/http's transport with ours.
func BenchmarkRoundTrip(b *testing.B) {
	s := httptest.NewServer(http.HandlerFunc(echo))
	defer s.Close()
	base := newBase()
	defer base.CloseIdleConnections()
	u, err := url.Parse(s.URL)
	if err != nil {
		b.Fatal(err)
	}
	for _, c := range []struct {
		name string
		http.RoundTripper
	}{{"net/http", base}, {"http1", New(u, base)}} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r, err := http.NewRequestWithContext(b.Context(), http.MethodPost, s.URL, strings.NewReader(`{"id":1,"body":"hello"}`))
				if err != nil {
					b.Fatal(err)
				}
				if _, err := send(c, r); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
