package loader

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// busyServer refuses all requests before the given one, and records their times and idempotency keys.
type busyServer struct {
	until int
	body  string
	times []time.Time
	keys  []string
}

func (s *busyServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.times, s.keys = append(s.times, time.Now()), append(s.keys, r.Header.Get("Idempotency-Key"))
	if len(s.times) == s.until {
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
	}
	return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: io.NopCloser(strings.NewReader(s.body))}, nil
}

func TestRequestsWaitAsTheServerAsks(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(*testing.T, *Server) error{
		"rows": func(t *testing.T, s *Server) error {
			_, err := s.rows(t.Context(), "/rows", "key", nil)
			return err
		},
		"statement": func(t *testing.T, s *Server) error {
			_, err := s.sql(t.Context(), "CREATE TABLE t (id int)")
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			busy := &busyServer{until: 10, body: `{"error":{"code":"overloaded","message":"busy","retry_after":7}}`}
			server := &Server{URL: "http://played", HTTP: &http.Client{Transport: busy}}
			if err := send(t, server); err != nil || len(busy.times) != busy.until {
				t.Fatalf("%s: %d attempts, %v", name, len(busy.times), err)
			}
			if keys := slices.Compact(busy.keys); len(keys) != 1 || keys[0] == "" {
				t.Errorf("%s: the keys are %q", name, keys)
			}
			for i, at := range busy.times[1:] {
				if pause := at.Sub(busy.times[i]); pause < 7*time.Second {
					t.Errorf("%s: a pause of %s", name, pause)
				}
			}
			began := time.Now()
			if err := send(t, server); err == nil || !strings.HasSuffix(err.Error(), "busy") || time.Since(began) != patience {
				t.Errorf("%s: after %s of overload: %v", name, time.Since(began), err)
			}
		})
	}
}
