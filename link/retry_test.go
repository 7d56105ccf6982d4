package link

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const overloadedBody = `{"error":{"code":"overloaded","retry_after":1}}`

// timedServer answers in place of a server, and records the time and idempotency key of each
// request.
type timedServer struct {
	answer func(r *http.Request, n int) *http.Response

	mu    sync.Mutex
	times []time.Time
	keys  []string
}

func (s *timedServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	n := len(s.times)
	s.times, s.keys = append(s.times, time.Now()), append(s.keys, r.Header.Get("Idempotency-Key"))
	s.mu.Unlock()
	return s.answer(r, n), nil
}

// client returns a client with the default pauses.
func (s *timedServer) client(t *testing.T, options ...Option) *Client {
	t.Helper()
	c, err := New("http://played", append(options, quiet, HTTPClient(&http.Client{Transport: s}))...)
	must(t, err)
	return c
}

func (s *timedServer) pauses() (pauses []time.Duration) {
	for i := 1; i < len(s.times); i++ {
		pauses = append(pauses, s.times[i].Sub(s.times[i-1]))
	}
	return pauses
}

func refusing(status int, body string) *timedServer {
	return &timedServer{answer: func(*http.Request, int) *http.Response { return answer(status, strings.NewReader(body)) }}
}

// drain reads a live query until ctx ends.
func drain(ctx context.Context, c *Client) error {
	_, err := Collect(c.Subscribe(ctx, "SELECT * FROM t").Events())
	return err
}

func TestPauseSpreadsAndGrowsFromTheAskedTime(t *testing.T) {
	for _, c := range []struct {
		asked  time.Duration
		n      int
		spread time.Duration
	}{
		{0, 0, 100 * time.Millisecond},
		{0, 3, 800 * time.Millisecond},
		{time.Second, 0, time.Second},
		{time.Second, 2, 4 * time.Second},
		{time.Second, 1000, 10 * time.Second},
		{time.Hour, 30, 10 * time.Second},
	} {
		var pauses []time.Duration
		for range 1000 {
			pauses = append(pauses, defaultBackoff.after(&Error{RetryAfter: c.asked}, c.n)-c.asked)
		}
		if least, most := slices.Min(pauses), slices.Max(pauses); least < 0 || least > c.spread/10 || most < c.spread*9/10 || most > c.spread {
			t.Errorf("%+v: %s to %s more than was asked for", c, least, most)
		}
	}
}

func TestEveryRequestBacksOff(t *testing.T) {
	calls := map[string]func(context.Context, *Client) error{
		"rows": func(ctx context.Context, c *Client) error {
			_, err := c.Table("t").Insert(ctx, struct{}{})
			return err
		},
		"statement": func(ctx context.Context, c *Client) error {
			_, err := c.Exec(ctx, "DELETE FROM t")
			return err
		},
		"query": func(ctx context.Context, c *Client) error {
			_, err := Collect(c.Query(ctx, "SELECT 1"))
			return err
		},
		"read": func(ctx context.Context, c *Client) error {
			_, err := c.Table("t").Read(ctx, 1, new(struct{}))
			return err
		},
		"worker":     Worker[struct{}]{Queue: "q", OnError: func(error) {}}.Run,
		"live query": drain,
	}
	for name, call := range calls {
		for body, status := range map[string]int{
			overloadedBody:                                      http.StatusServiceUnavailable,
			`{"error":{"code":"overloaded"}}`:                   http.StatusServiceUnavailable,
			`{"error":{"code":"rate_limited","retry_after":1}}`: http.StatusTooManyRequests,
		} {
			synctest.Test(t, func(t *testing.T) {
				server := refusing(status, body)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				if err := call(ctx, server.client(t, Patience(10*time.Minute))); err == nil {
					t.Errorf("%s, %s: no error", name, body)
				}
				if p := server.pauses(); slices.Min(p) < time.Second || slices.Max(p) < 5*time.Second || slices.Max(p) > 11*time.Second {
					t.Errorf("%s, %s: the pauses are %v", name, body, p)
				}
			})
		}
	}
}

// The refusal of a request without a key does not prove that it had no effect.
func TestOverloadedWriteWithoutKeyIsSentOnce(t *testing.T) {
	server := refusing(http.StatusServiceUnavailable, overloadedBody)
	if _, err := server.client(t).Exec(t.Context(), "DELETE FROM t", IdempotencyKey("")); err == nil || len(server.times) != 1 {
		t.Errorf("%d attempts: %v", len(server.times), err)
	}
}

// writeSteadily starts a write every 10 ms, with the keys k, kk and so on, and returns their
// errors.
func writeSteadily(t *testing.T, c *Client, n int) []error {
	errs := make([]error, n)
	var writes sync.WaitGroup
	for i := range n {
		writes.Go(func() {
			_, errs[i] = c.Table("t").Insert(t.Context(), struct{}{}, IdempotencyKey(strings.Repeat("k", i%200+1)))
		})
		time.Sleep(10 * time.Millisecond)
	}
	writes.Wait()
	return errs
}

func TestWritesKeepTheirOrderAndKeysUnderOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &timedServer{answer: func(_ *http.Request, n int) *http.Response {
			if n == 0 || n == 1 || n == 4 {
				return answer(http.StatusServiceUnavailable, strings.NewReader(overloadedBody))
			}
			return answer(http.StatusOK, strings.NewReader("{}"))
		}}
		must(t, errors.Join(writeSteadily(t, server.client(t), 4)...))
		if want := []string{"k", "k", "k", "kk", "kkk", "kkk", "kkkk"}; !slices.Equal(server.keys, want) {
			t.Errorf("the requests had the keys %v", server.keys)
		}
	})
}

func TestPauseOutlastsTheWriteThatGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := refusing(http.StatusServiceUnavailable, overloadedBody)
		for i, err := range writeSteadily(t, server.client(t, Patience(3*time.Second)), 1000) {
			if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != "overloaded" {
				t.Fatalf("write %d: %v", i, err)
			}
		}
		if p := server.pauses(); slices.Min(p) < time.Second {
			t.Errorf("%d requests, the shortest pause is %s", len(p)+1, slices.Min(p))
		}
	})
}

func TestWritesStayInLineAfterTheFailingOneGivesUp(t *testing.T) {
	var order writeOrder
	first := order.enter("")
	first.failed(errUnanswered)
	turns := []*turn{order.enter("")}
	first.leave(false)
	for range 2 * catchUpWrites {
		turns = append(turns, order.enter(""))
	}
	for i, u := range turns[:len(turns)-1] {
		if u.ready != nil || turns[i+1].ready == nil {
			t.Fatalf("write %d is not the only one that may be sent", i)
		}
		u.leave(false)
	}
}

func TestShortConnectionsDoNotResetThePauses(t *testing.T) {
	accepted := event("subscribed", "", columns) + event("ready", "1:1", "{}") + event("progress", "1:2", "{}")
	for name, c := range map[string]struct {
		lasts       time.Duration
		end         string
		least, most time.Duration // the shortest pause is at least least, and the longest is near most
	}{
		"lost at once":     {0, "", 0, 10 * time.Second},
		"ended at once":    {0, event("error", "", overloadedBody), time.Second, 11 * time.Second},
		"lost after 20 s":  {20 * time.Second, "", 0, 100 * time.Millisecond},
		"ended after 20 s": {20 * time.Second, event("error", "", overloadedBody), time.Second, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &timedServer{answer: func(r *http.Request, _ int) *http.Response {
				return answer(http.StatusOK, io.MultiReader(strings.NewReader(accepted), delayed{r, c.lasts}, strings.NewReader(c.end)))
			}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			if err := drain(ctx, server.client(t)); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			least, most := slices.Min(server.pauses())-c.lasts, slices.Max(server.pauses())-c.lasts
			if least < c.least || most < c.most*3/4 || most > c.most {
				t.Errorf("%s: the pauses are %s to %s", name, least, most)
			}
		})
	}
}

// delayed is an empty part of a response that takes some time.
type delayed struct {
	request *http.Request
	by      time.Duration
}

func (d delayed) Read([]byte) (int, error) {
	if err := wait(d.request.Context(), d.by); err != nil {
		return 0, err
	}
	return 0, io.EOF
}

func TestStormOfLiveQueriesSpreadsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queries = 500
		server, began := refusing(http.StatusServiceUnavailable, overloadedBody), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var all sync.WaitGroup
		for range queries {
			all.Go(func() { _ = drain(ctx, server.client(t)) })
		}
		all.Wait()
		perTenth := map[time.Duration]int{}
		for _, at := range server.times[queries:] {
			perTenth[at.Sub(began).Truncate(100*time.Millisecond)]++
		}
		for at, n := range perTenth {
			if at < time.Second || n > queries/4 {
				t.Errorf("%d of %d queries return within 100 ms after %s", n, queries, at)
			}
		}
	})
}
