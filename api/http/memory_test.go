package http

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// newScarceStack returns a stack with 8 MiB for its requests, and a table t.
func newScarceStack(t *testing.T) (*stack, *admission.MemoryBudget) {
	t.Helper()
	b := admission.NewMemoryBudget(nil, 8<<20)
	s := newStack(t, RequestLimits{}).beside(t, func(o *Options) { o.Memory, o.Disk = b, o.Engine.Disk() })
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, s TEXT)`)
	return s, b
}

// takeLargeLanes takes the memory for the largest statements and bodies.
func takeLargeLanes(t *testing.T, b *admission.MemoryBudget) (release func()) {
	t.Helper()
	ctx := identity.NewContext(t.Context(), identity.Caller{Name: "eve"})
	in := b.NewInput(ctx, 0)
	must(t, in.Add(ctx, 1<<30))
	end, err := b.Reserve(ctx, 1<<30)
	must(t, err)
	return func() { end(); in.Close() }
}

// awaitFreeMemory waits, because a handler releases its memory after it has sent the response.
func awaitFreeMemory(t *testing.T, b *admission.MemoryBudget) {
	for requests := int64(1); requests > 0 && t.Context().Err() == nil; runtime.Gosched() {
		requests, _ = b.Used()
	}
}

func insertOfRows(n int) string {
	values := make([]string, n)
	for i := range values {
		values[i] = fmt.Sprintf("(%d, 'x')", i)
	}
	return "INSERT INTO t VALUES " + strings.Join(values, ",")
}

func TestRequestsWithoutMemoryAreRefusedWithoutEffect(t *testing.T) {
	t.Parallel()
	const rows = "/v1/tables/default/t/rows"
	long := strings.Repeat("x", 3<<20)
	post := func(path, body string) func(*stack) answer {
		return func(s *stack) answer { return s.do(http.MethodPost, path, strings.NewReader(body)) }
	}
	for name, send := range map[string]func(*stack) answer{
		"many values": func(s *stack) answer { return s.try(insertOfRows(3000)) },
		"parameter":   func(s *stack) answer { return s.try(`INSERT INTO t VALUES (1, $1)`, long) },
		"row":         post(rows, `{"id": 1, "s": "`+long[:200<<10]+`"}`),
		"atomic rows": post(rows+"?atomic=true&mode=upsert", strings.Repeat(`{"id": 1}`+"\n", 5000)),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, b := newScarceStack(t)
			release := takeLargeLanes(t, b)
			a := send(s)
			if s.checkError(a, name, problem.Overloaded); a.header.Get("Retry-After") == "" {
				t.Errorf("the refusal has no Retry-After: %v", a.header)
			}
			s.write(rows, `{"id": -1}`)
			if got := first(s.sql(`SELECT count(*) FROM t`)); got != "1" {
				t.Errorf("the table has %s rows, want only the small write", got)
			}
			release()
			if a := send(s); a.status != http.StatusOK {
				t.Errorf("with memory: status %d, %.300s", a.status, a.body)
			}
			awaitFreeMemory(t, b)
		})
	}
}

func TestHolderOfLocksGetsMemory(t *testing.T) {
	t.Parallel()
	s, b := newScarceStack(t)
	defer takeLargeLanes(t, b)()
	session := wantState(t, s.in(wire.NewSession, "a", `BEGIN; INSERT INTO t VALUES (-1, 'x')`), wire.InTransaction)
	wantState(t, s.in(session, "b", insertOfRows(3000)), wire.InTransaction)
	wantState(t, s.in(session, "c", `COMMIT`), wire.Idle)
}

func TestSocketRefusesOnlyTheLargeRequest(t *testing.T) {
	t.Parallel()
	s, b := newScarceStack(t)
	release := takeLargeLanes(t, b)
	c := s.dial(t)
	c.send(`{"type": "sql", "id": "large", "body": {"sql": %q}}`, insertOfRows(3000))
	c.send(`{"type": "sql", "id": "small", "body": {"sql": "SELECT 1"}}`)
	if m := c.next("small", ""); m.Status != http.StatusOK {
		t.Errorf("the small request: status %d, %s", m.Status, m.Body)
	}
	c.refused("large", http.StatusServiceUnavailable, problem.Overloaded)
	release()
	awaitFreeMemory(t, b)
}

// The messages of all connections need many times the budget, and each relayed one needs memory twice.
func TestSocketsSlowDownWithoutMemory(t *testing.T) {
	t.Parallel()
	const writes = 12
	s, b := newScarceStack(t)
	t.Run("connections", func(t *testing.T) {
		for n := range 4 {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				c := s.dial(t)
				for i := range writes {
					size := []int{100, 40 << 10, 600 << 10}[i%3]
					c.send(`{"type": "rows", "id": "%d", "table": "t", "body": {"id": %d, "s": %q}}`, i, n*writes+i, strings.Repeat("x", size))
				}
				for i := range writes {
					if m := c.next(strconv.Itoa(i), ""); m.Status != http.StatusOK {
						t.Errorf("write %d: status %d, %s", i, m.Status, m.Body)
					}
				}
			})
		}
	})
	awaitFreeMemory(t, b)
}

// The responses are larger than the budget and the socket buffers, and nobody reads them at first.
func TestStalledSocketsHoldNoMemory(t *testing.T) {
	t.Parallel()
	s, b := newScarceStack(t)
	const rows = 16 << 10
	stalled := s.dial(t)
	stalled.send(`{"type": "sql", "id": "1", "body": {"sql": "SELECT range, repeat('x', 1024) FROM range(%d) ORDER BY 1"}}`, rows)
	release := takeLargeLanes(t, b)
	m := stalled.next("1", "")
	release()
	got := gjson.GetBytes(m.Body, "results.0.rows.#.0").Array()
	if m.Status != http.StatusOK || len(got) != rows {
		t.Fatalf("status %d with %d rows: %.200s", m.Status, len(got), m.Body)
	}
	for i, n := range got {
		if n.Int() != int64(i) {
			t.Fatalf("row %d is %s", i, n)
		}
	}
}

// Each upload needs more than the budget, and stops before its last byte until all have begun.
func TestSlowUploadsHoldNoMemory(t *testing.T) {
	t.Parallel()
	s, b := newScarceStack(t)
	var last []*io.PipeWriter
	var uploads sync.WaitGroup
	for n := range 5 {
		path, body := "/v1/tables/default/t/rows?atomic=true", fmt.Sprintf(`{"id": %d, "s": "%s"}`, n, strings.Repeat("x", 3<<20))
		if n == 0 {
			path, body = "/v1/sql", fmt.Sprintf(`{"sql": "INSERT INTO t VALUES (0, $1)", "params": ["%s"]}`, strings.Repeat("x", 3<<20))
		}
		in, out := io.Pipe()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+path, in)
		must(t, err)
		if last = append(last, out); n < 3 { // the others are chunked
			r.ContentLength = int64(len(body)) + 1
		}
		uploads.Go(func() {
			reply, err := http.DefaultClient.Do(r)
			if err != nil || reply.Body.Close() != nil || reply.StatusCode != http.StatusOK {
				t.Errorf("upload %d: %v, %v", n, reply, err)
			}
		})
		_, err = io.WriteString(out, body)
		must(t, err)
	}
	s.write("/v1/tables/default/t/rows", `{"id": -1, "s": "`+strings.Repeat("x", 200<<10)+`"}`)
	awaitFreeMemory(t, b)
	for _, out := range last {
		_, err := io.WriteString(out, "\n")
		must(t, errors.Join(err, out.Close()))
	}
	uploads.Wait()
	if got := first(s.sql(`SELECT sum(length(s)) FROM t WHERE id >= 0`)); got != strconv.Itoa(15<<20) {
		t.Errorf("the rows have %s bytes", got)
	}
}
