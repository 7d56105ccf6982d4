package link

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

const (
	tokenEvents = "(stream TEXT, version BIGINT, n BIGINT CHECK (n >= 0), PRIMARY KEY (stream, version)) WITH (type = 'events')"
	never       = time.Hour // a linger that no test outlasts
)

type numbered struct {
	N int64 `json:"n"`
}

// inserts records the inserts of a client, and can interfere with them.
type inserts struct {
	mu    sync.Mutex
	sizes []int
	// around handles the n-th insert, from 0. send passes it to the server.
	around func(n int, r *http.Request, send func() (*http.Response, error)) (*http.Response, error)
}

func (in *inserts) client(t *testing.T, options ...Option) *Client {
	t.Helper()
	address, err := url.Parse(os.Getenv("KALAM_URL"))
	must(t, err)
	next, err := newTransport(address, new(settings))
	must(t, err)
	t.Cleanup((&http.Client{Transport: next}).CloseIdleConnections)
	watch := roundTrip(func(r *http.Request) (*http.Response, error) {
		if !strings.HasPrefix(r.URL.Path, tablesPath) {
			return next.RoundTrip(r)
		}
		body, _ := io.ReadAll(r.Body)
		var rows []json.RawMessage
		_ = json.Unmarshal(body, &rows)
		in.mu.Lock()
		n := len(in.sizes)
		in.sizes = append(in.sizes, len(rows))
		in.mu.Unlock()
		send := func() (*http.Response, error) {
			again := r.Clone(context.WithoutCancel(r.Context()))
			again.Body = io.NopCloser(bytes.NewReader(body))
			return next.RoundTrip(again)
		}
		if in.around == nil {
			return send()
		}
		return in.around(n, r, send)
	})
	return shared(t, append(options, HTTPClient(&http.Client{Transport: watch}), OnRetry(func(error) {}))...)
}

func (in *inserts) expect(t *testing.T, sizes ...int) {
	t.Helper()
	in.mu.Lock()
	defer in.mu.Unlock()
	if !slices.Equal(in.sizes, sizes) {
		t.Errorf("inserts of %v rows, want %v", in.sizes, sizes)
	}
}

// holdFirst makes the first insert wait for release. arrived is closed when it waits.
func (in *inserts) holdFirst() (arrived, release chan struct{}) {
	arrived, release = make(chan struct{}), make(chan struct{})
	in.around = func(n int, r *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
		if n == 0 {
			close(arrived)
			select {
			case <-release:
			case <-r.Context().Done():
				return nil, r.Context().Err()
			}
		}
		return send()
	}
	return arrived, release
}

func streamWriter(t *testing.T, c *Client, table, stream string, options ...Option) *Writer {
	t.Helper()
	w, err := c.EventTable(table).Writer(stream, AnyVersion, options...)
	must(t, err)
	return w
}

func appendNumbers(t *testing.T, w *Writer, numbers ...int64) {
	t.Helper()
	for _, n := range numbers {
		must(t, w.Append(t.Context(), numbered{n}))
	}
}

func upTo(n int64) (numbers []int64) {
	for i := range n {
		numbers = append(numbers, i)
	}
	return numbers
}

func expectStream(t *testing.T, c *Client, table, stream string, want ...int64) {
	t.Helper()
	got, err := Collect(Each[int64](c.Query(within(t), "SELECT n FROM "+table+" WHERE stream = $1 ORDER BY version", Params(stream))))
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("stream %s has %v, want %v: %v", stream, got, want, err)
	}
}

// expectStop checks a WriterError. cause is an error or the code of a refusal.
func expectStop(t *testing.T, err error, stored, uncertain int64, cause any) {
	t.Helper()
	stop, ok := errors.AsType[*WriterError](err)
	if !ok || stop.Stored != stored || stop.Uncertain != uncertain {
		t.Fatalf("got %v, want %d rows stored and %d uncertain", err, stored, uncertain)
	}
	refusal, refused := errors.AsType[*Error](err)
	if want, ok := cause.(error); ok && !errors.Is(err, want) || !ok && (!refused || refusal.Code != cause) {
		t.Errorf("got %v, want %v", err, cause)
	}
}

func TestWriterTableTypes(t *testing.T) {
	for name, definition := range map[string]string{
		"ordinary": "(n BIGINT PRIMARY KEY)",
		"user":     "(n BIGINT PRIMARY KEY) WITH (type = 'user')",
		"stream":   "(n BIGINT) WITH (type = 'stream')",
	} {
		t.Run(name, func(t *testing.T) {
			var in inserts
			c := in.client(t)
			table := newTable(t, c, definition)
			w, err := c.Table(table).Writer(Linger(never))
			must(t, err)
			appendNumbers(t, w, upTo(50)...)
			must(t, w.Close(within(t)))
			in.expect(t, 50)
			got, err := Collect(Each[int64](c.Query(within(t), "SELECT n FROM "+table+" ORDER BY n", AtLeast(w.Position()))))
			if err != nil || !slices.Equal(got, upTo(50)) || w.Stored() != 50 || w.Position() == "" {
				t.Errorf("rows %v, %d stored at %q: %v", got, w.Stored(), w.Position(), err)
			}
			w.Abort()
			must(t, w.Close(within(t)))
			if err := w.Append(within(t), numbered{50}); !errors.Is(err, ErrWriterClosed) {
				t.Errorf("append after Close: %v", err)
			}
		})
	}
}

func TestWritersShareRequests(t *testing.T) {
	var in inserts
	arrived, release := in.holdFirst()
	c := in.client(t, Linger(0))
	table := newTable(t, c, tokenEvents)
	writers := []*Writer{streamWriter(t, c, table, "first")}
	appendNumbers(t, writers[0], 0)
	<-arrived
	for i := range 200 {
		w := streamWriter(t, c, table, strconv.Itoa(i))
		appendNumbers(t, w, upTo(7)...)
		writers = append(writers, w)
	}
	close(release)
	for _, w := range writers {
		must(t, w.Close(within(t)))
	}
	in.expect(t, 1, 1000, 400)
	expectStream(t, c, table, "142", upTo(7)...) // it is in both batches
}

func TestWriterRefusedRow(t *testing.T) {
	for bad := range int64(7) {
		var in inserts
		c := in.client(t, Linger(never))
		table := newTable(t, c, tokenEvents)
		w, other := streamWriter(t, c, table, "w"), streamWriter(t, c, table, "other")
		for n := range int64(7) {
			appendNumbers(t, other, n)
			if n == bad {
				n = -1
			}
			appendNumbers(t, w, n)
		}
		expectStop(t, w.Flush(within(t)), bad, 0, "check_violation")
		expectStop(t, w.Append(within(t), numbered{8}), bad, 0, "check_violation")
		expectStop(t, w.Close(within(t)), bad, 0, "check_violation")
		must(t, other.Close(within(t)))
		expectStream(t, c, table, "w", upTo(bad)...)
		expectStream(t, c, table, "other", upTo(7)...)
		if len(in.sizes) > 8 {
			t.Errorf("inserts of %v rows to find row %d", in.sizes, bad)
		}
	}
}

func TestWriterExpectedVersion(t *testing.T) {
	c := shared(t, Linger(never))
	table := newTable(t, c, tokenEvents)
	events := c.EventTable(table)
	w, err := events.Writer("s", 0)
	must(t, err)
	must(t, w.Append(within(t), map[string]any{"n": 0, "Stream": "ignored", "version": 9}))
	appendNumbers(t, streamWriter(t, c, table, "unversioned"), 5)
	appendNumbers(t, w, 1)
	must(t, w.Flush(within(t)))
	_, err = events.Append(within(t), "s", AnyVersion, numbered{100})
	must(t, err)
	appendNumbers(t, w, 2, 3) // the second has the version that is next now
	expectStop(t, w.Close(within(t)), 2, 0, "version_conflict")
	expectStream(t, c, table, "s", 0, 1, 100)
	expectStream(t, c, table, "unversioned", 5)
}

func TestWriterInvalidInput(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, tokenEvents)
	for _, o := range []Option{BufferSize(0), IdempotencyKey("k")} {
		if _, err := c.Table(table).Writer(o); err == nil {
			t.Errorf("%s is accepted", o.name)
		}
	}
	w := streamWriter(t, c, table, "s")
	for _, row := range []any{nil, 1, []numbered{{1}}, json.RawMessage(`{"n":1},{"n":2}`), make(chan int)} {
		if err := w.Append(within(t), row); err == nil {
			t.Errorf("%v is accepted", row)
		}
	}
	appendNumbers(t, w, 1)
	must(t, w.Close(within(t)))
	expectStream(t, c, table, "s", 1)
	binary, err := c.EventTable(table).Writer([]byte("s"), AnyVersion)
	must(t, err)
	if err := binary.Append(within(t), numbered{1}); err == nil {
		t.Error("a binary stream is accepted for a TEXT column")
	}
}

func TestWriterBackPressure(t *testing.T) {
	var in inserts
	arrived, release := in.holdFirst()
	c := in.client(t)
	table := newTable(t, c, tokenEvents)
	w := streamWriter(t, c, table, "s", Linger(never), BufferSize(2*len(`{"stream":"s","n":0}`)))
	appendNumbers(t, w, 0, 1)
	ctx, cancel := context.WithCancel(within(t))
	blocked := make(chan error)
	go func() { blocked <- w.Append(ctx, numbered{99}) }()
	<-arrived // a full buffer does not linger
	cancel()
	if err := <-blocked; !errors.Is(err, context.Canceled) {
		t.Errorf("append to a full buffer: %v", err)
	}
	close(release)
	appendNumbers(t, w, 2, 3, 4)
	must(t, w.Close(within(t)))
	in.expect(t, 2, 2, 1)
	expectStream(t, c, table, "s", upTo(5)...)
}

func TestWriterEndsEarly(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for cause, end := range map[error]func(*Client, *Writer){
		ErrAborted:       func(_ *Client, w *Writer) { w.Abort() },
		context.Canceled: func(_ *Client, w *Writer) { _ = w.Close(canceled) },
		ErrUserChanged:   func(c *Client, _ *Writer) { c.SetToken("") },
	} {
		var in inserts
		arrived, _ := in.holdFirst()
		c := in.client(t, Linger(0))
		table := newTable(t, c, tokenEvents)
		w := streamWriter(t, c, table, "s")
		appendNumbers(t, w, 0)
		<-arrived
		appendNumbers(t, w, 1, 2)
		end(c, w)
		expectStop(t, w.Flush(within(t)), 0, 1, cause)
		next := streamWriter(t, c, table, "s")
		appendNumbers(t, next, 7)
		must(t, next.Close(within(t))) // the request that was held has been canceled
		expectStream(t, c, table, "s", 7)
	}
}

func TestWriterRetries(t *testing.T) {
	in := inserts{around: func(n int, _ *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
		if n%3 == 0 {
			return answer(http.StatusServiceUnavailable, strings.NewReader(`{"error":{"code":"overloaded","retry_after":0.001}}`)), nil
		}
		response, err := send()
		if err == nil && n%3 == 1 {
			return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
		}
		return response, err
	}}
	c := in.client(t, Linger(never))
	table := newTable(t, c, tokenEvents)
	w := streamWriter(t, c, table, "s")
	appendNumbers(t, w, 0, 1, 2, -1, 4)
	expectStop(t, w.Close(within(t)), 3, 0, "check_violation")
	expectStream(t, c, table, "s", 0, 1, 2)
}

// TestWriterLateAttempt lets a lost attempt of a batch succeed after its retry was refused.
func TestWriterLateAttempt(t *testing.T) {
	plain := shared(t)
	table := newTable(t, plain, "(stream TEXT, version BIGINT, n BIGINT UNIQUE, PRIMARY KEY (stream, version)) WITH (type = 'events')")
	_, err := plain.Exec(within(t), "INSERT INTO "+table+" (stream, n) VALUES ('obstacle', 1)")
	must(t, err)
	var late func() (*http.Response, error)
	in := inserts{around: func(n int, r *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
		switch n {
		case 0:
			late = send
			return nil, io.ErrUnexpectedEOF
		case 2:
			_, deleted := plain.Exec(r.Context(), "DELETE FROM "+table+" WHERE stream = 'obstacle'")
			response, err := late()
			if err = errors.Join(deleted, err); err != nil {
				return nil, err
			}
			response.Body.Close()
		}
		return send()
	}}
	c := in.client(t, Linger(never))
	a, b := streamWriter(t, c, table, "a"), streamWriter(t, c, table, "b")
	must(t, a.Append(within(t), map[string]any{}))
	appendNumbers(t, b, 1)
	expectStop(t, a.Close(within(t)), 0, 1, "idempotency_mismatch")
	expectStop(t, b.Close(within(t)), 0, 1, "idempotency_mismatch")
	expectStream(t, c, table, "a", 0)
}

func TestWriterCrash(t *testing.T) {
	suite.Long(t)
	s := newServer(t)
	c := newClient(t, s.url, OnRetry(func(error) {}))
	table := newTable(t, c, tokenEvents)
	var writers []*Writer
	for i := range 5 {
		writers = append(writers, streamWriter(t, c, table, strconv.Itoa(i), Linger(0), BufferSize(200)))
	}
	s.cut(20_000, 1)
	for n := range int64(300) {
		for _, w := range writers {
			appendNumbers(t, w, n)
		}
		if n%100 == 50 {
			s.kill()
			s.start()
		}
	}
	s.cut(0, 0)
	for i, w := range writers {
		must(t, w.Close(within(t)))
		expectStream(t, c, table, strconv.Itoa(i), upTo(300)...)
	}
}
