package link

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

func TestWriterLargeRows(t *testing.T) {
	var in inserts
	c := in.client(t, Linger(never), BufferSize(1<<30))
	w, err := c.Table(newTable(t, c, "(text TEXT) WITH (type = 'stream')")).Writer()
	must(t, err)
	for _, size := range []int{100, 100, 100, 1500, 1} {
		must(t, w.Append(within(t), map[string]string{"text": strings.Repeat("x", size<<10)}))
	}
	must(t, w.Close(within(t)))
	in.expect(t, 2, 1, 1, 1)
}

func TestWriterMissingTable(t *testing.T) {
	var in inserts
	c := in.client(t, Linger(never))
	var writers []*Writer
	for i := range 4 {
		w := streamWriter(t, c, "missing", strconv.Itoa(i))
		appendNumbers(t, w, 0, 1)
		writers = append(writers, w)
	}
	for _, w := range writers {
		expectStop(t, w.Close(within(t)), 0, 0, "unknown_table")
	}
	in.expect(t, 8, 4, 2, 1, 1, 1, 1) // only the first refusal is bisected
}

// TestWriterInconclusiveReply checks that a batch that may be stored is not sent again in parts.
func TestWriterInconclusiveReply(t *testing.T) {
	for _, test := range []struct {
		status int
		body   string
		cause  any
	}{
		{http.StatusInternalServerError, `{"error":{"code":"internal"}}`, "internal"},
		{http.StatusTooManyRequests, `{"error":{"code":"rate_limited"}}`, "rate_limited"},
		{http.StatusForbidden, "blocked by a proxy", "http_status"},
		{http.StatusOK, "<html>", errForeign},
	} {
		in := inserts{around: func(int, *http.Request, func() (*http.Response, error)) (*http.Response, error) {
			return answer(test.status, strings.NewReader(test.body)), nil
		}}
		w := streamWriter(t, in.client(t, Patience(0)), "t", "s", Linger(never))
		appendNumbers(t, w, 0, 1)
		expectStop(t, w.Close(within(t)), 0, 2, test.cause)
		in.expect(t, 2)
	}
}

func TestWriterOutageStopsAllWaiting(t *testing.T) {
	arrived, release := make(chan struct{}), make(chan struct{})
	in := inserts{around: func(n int, _ *http.Request, _ func() (*http.Response, error)) (*http.Response, error) {
		if n == 0 {
			close(arrived)
			<-release
		}
		return nil, io.ErrUnexpectedEOF
	}}
	c := in.client(t, Patience(0), Linger(0))
	first, second := streamWriter(t, c, "t", "first"), streamWriter(t, c, "t", "second")
	appendNumbers(t, first, 0)
	<-arrived
	appendNumbers(t, second, 0)
	close(release)
	expectStop(t, first.Close(within(t)), 0, 1, io.ErrUnexpectedEOF)
	expectStop(t, second.Close(within(t)), 0, 0, io.ErrUnexpectedEOF)
	in.expect(t, 1)
}

// TestWriterUndelivered checks that rows are uncertain only if a request may have stored them.
func TestWriterUndelivered(t *testing.T) {
	errDown := errors.New("down")
	refused := &net.OpError{Op: "dial", Err: errDown}
	for name, test := range map[string]struct {
		uncertain int64
		cause     any
		options   []Option
		reply     func(*http.Request) (*http.Response, error)
	}{
		"no token": {cause: errDown, options: []Option{TokenFrom(func(context.Context) (string, error) { return "", errDown })}},
		"refused token": {cause: "unauthorized", reply: func(*http.Request) (*http.Response, error) {
			return answer(http.StatusUnauthorized, strings.NewReader(`{"error":{"code":"unauthorized"}}`)), nil
		}},
		"refused connection": {cause: errDown, reply: func(*http.Request) (*http.Response, error) { return nil, refused }},
		"refused after a lost connection": {uncertain: 2, cause: errDown, reply: func(r *http.Request) (*http.Response, error) {
			httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{Reused: true})
			return nil, refused
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := shared(t, append(test.options, Patience(0), HTTPClient(&http.Client{Transport: roundTrip(test.reply)}))...)
			w := streamWriter(t, c, "t", "s", Linger(never))
			appendNumbers(t, w, 0, 1)
			expectStop(t, w.Close(within(t)), 0, test.uncertain, test.cause)
		})
	}
}

// TestWriterAlreadyApplied changes the table between a lost response and the retry.
func TestWriterAlreadyApplied(t *testing.T) {
	plain := shared(t)
	table := newTable(t, plain, tokenEvents)
	in := inserts{around: func(n int, r *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
		response, err := send()
		if err != nil || n > 0 {
			return response, err
		}
		_, err = plain.Exec(r.Context(), "ALTER TABLE "+table+" RENAME TO "+strings.TrimPrefix(table, "default.")+"_old")
		return nil, errors.Join(io.ErrUnexpectedEOF, err, response.Body.Close())
	}}
	w := streamWriter(t, in.client(t), table, "s", Linger(never))
	appendNumbers(t, w, 0, 1)
	must(t, w.Close(within(t)))
	in.expect(t, 2, 2)
	expectStream(t, plain, table+"_old", "s", 0, 1)
}

func TestWriterOfSeveralGoroutines(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, tokenEvents)
	w, err := c.EventTable(table).Writer("s", 0, BufferSize(300))
	must(t, err)
	var appending sync.WaitGroup
	for g := range int64(4) {
		appending.Go(func() {
			for n := range int64(50) {
				if err := w.Append(t.Context(), numbered{4*n + g}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	appending.Wait()
	must(t, w.Close(within(t)))
	got, err := Collect(Each[int64](c.Query(within(t), "SELECT n FROM "+table+" ORDER BY n % 4, version")))
	want := upTo(200)
	slices.SortStableFunc(want, func(a, b int64) int { return int(a%4 - b%4) })
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("rows by goroutine and version: %v, %v", got, err)
	}
}

// TestWriterRandom mixes refused rows, aborts and lost messages. Each stream must be the prefix that
// its writer reports.
func TestWriterRandom(t *testing.T) {
	random, faults := seed.Rand(t), seed.Rand(t)
	in := inserts{around: func(_ int, _ *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
		fault := faults.IntN(6)
		if fault == 0 {
			return nil, io.ErrUnexpectedEOF
		}
		response, err := send()
		if err == nil && fault == 1 {
			return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
		}
		return response, err
	}}
	c := in.client(t, BufferSize(150))
	table := newTable(t, c, tokenEvents)
	writers := make([]*Writer, 20)
	valid, refused := make([]int64, len(writers)), make([]bool, len(writers))
	for i := range writers {
		writers[i] = streamWriter(t, c, table, strconv.Itoa(i))
	}
	for range 600 {
		i := random.IntN(len(writers))
		switch w, action := writers[i], random.IntN(100); {
		case action < 1:
			w.Abort()
		case action < 3:
			refused[i] = true
			_ = w.Append(t.Context(), numbered{-1}) // Close returns the same error
		case w.Append(t.Context(), numbered{valid[i]}) == nil && !refused[i]:
			valid[i]++
		}
	}
	for i, w := range writers {
		err := w.Close(within(t))
		if stop, ok := errors.AsType[*WriterError](err); ok && errors.Is(err, ErrAborted) {
			got, err := Collect(Each[int64](c.Query(within(t), "SELECT n FROM "+table+" WHERE stream = $1 ORDER BY version", Params(strconv.Itoa(i)))))
			if n := int64(len(got)); err != nil || n < stop.Stored || n > stop.Stored+stop.Uncertain || !slices.Equal(got, upTo(n)) {
				t.Errorf("stream %d has %v after %v: %v", i, got, stop, err)
			}
			continue
		}
		if refused[i] {
			expectStop(t, err, valid[i], 0, "check_violation")
		} else {
			must(t, err)
		}
		expectStream(t, c, table, strconv.Itoa(i), upTo(valid[i])...)
	}
}
