package http

import (
	"fmt"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// newScarceStack returns a stack with 8 MiB for its requests, and a table t.
func newScarceStack(t *testing.T) (*stack, *admission.MemoryBudget) {
	t.Helper()
	b := admission.NewMemoryBudget(nil, 8<<20)
	s := newStack(t, RequestLimits{}).beside(t, func(o *Options) { o.Memory = b })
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

func TestLargeSocketResponsesCountInTheBudget(t *testing.T) {
	t.Parallel()
	s, b := newScarceStack(t)
	const size = 16 << 20 // more than the socket buffers
	c := s.dial(t)
	c.send(`{"type": "sql", "id": "1", "body": {"sql": "SELECT repeat('x', 1024) FROM range(%d)"}}`, size>>10)
	for used := int64(0); used < size; used, _ = b.Used() {
		if !clock.Sleep(t.Context(), time.Millisecond) {
			t.Fatal("the response is not counted")
		}
	}
	if m := c.next("1", ""); m.Status != http.StatusOK || len(m.Body) < size {
		t.Errorf("status %d with %d bytes", m.Status, len(m.Body))
	}
	awaitFreeMemory(t, b)
}
