package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/link"
)

type playedClient func(ctx context.Context, first int64) error

func (c playedClient) send(ctx context.Context, first int64) error { return c(ctx, first) }
func (playedClient) close()                                        {}

func runSource(t *testing.T, clients int, c playedClient) *source {
	s := &source{workload: &workload{rows: 10}, rate: 10, clients: slices.Repeat([]client{c}, clients)}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	s.run(ctx, 10*time.Second)
	return s
}

func TestRateDoesNotDependOnReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int64
		slow := func(ctx context.Context, _ int64) error {
			sent.Add(1)
			pause(ctx, 950*time.Millisecond)
			return ctx.Err()
		}
		if runSource(t, 20, slow); sent.Load() != 100 {
			t.Errorf("%d batches were sent", sent.Load())
		}
		// The time that a batch waits for a client counts, and takes no memory.
		if s := runSource(t, 1, slow); len(s.outcomes) != 11 || slices.Max(s.latencies) != 9*time.Second {
			t.Errorf("%d batches, with the latencies %v", len(s.outcomes), s.latencies)
		}
	})
}

func TestOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runSource(t, 1, func(ctx context.Context, first int64) error {
			if first < 30 {
				return []error{nil, errNotWritten, io.EOF}[first/10]
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !slices.Equal(s.outcomes, []outcome{acknowledged, refused, failed, unfinished}) || s.acknowledgedRows() != 10 {
			t.Errorf("the outcomes are %v", s.outcomes)
		}
	})
}

type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func TestWriteIsRefusedOnlyIfEveryAttemptSaysSo(t *testing.T) {
	const unwritten = `{"error":{"code":"overloaded","message":"busy; nothing was written"}}`
	for first, want := range map[string]bool{unwritten: true, `{"error":{"code":"timeout","message":"the outcome is unknown"}}`: false} {
		synctest.Test(t, func(t *testing.T) {
			body := first
			c, err := link.New("http://played", link.HTTPClient(&http.Client{Transport: handlerTransport(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusServiceUnavailable)
				io.WriteString(w, body)
				body = unwritten
			})}))
			if err != nil {
				t.Fatal(err)
			}
			err = writer{linkClient{Client: c}, bystander}.send(t.Context(), 0)
			if err == nil || errors.Is(err, errNotWritten) != want {
				t.Errorf("after %s: %v", first, err)
			}
		})
	}
}
