package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// memoryCap is the memory limit of a server started by startCapped.
const memoryCap = 2 << 30

// startCapped starts a process whose allocations fail beyond memoryCap.
func startCapped(cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	return unix.Prlimit(cmd.Process.Pid, unix.RLIMIT_DATA, &unix.Rlimit{Cur: memoryCap, Max: memoryCap}, nil)
}

// The log of an earlier release contains a write that needs more memory than is available. The
// server reports the setting that lets it get past that write.
func TestStartWithAFatalEntry(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data, k.options.Start = fixture.Unpack(t, "fatal-entry"), startCapped
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Patience)
	defer cancel()
	var logged strings.Builder // read only after the process has ended
	k.options.Log = &logged
	if s, err := process.Start(ctx, k.options); err == nil {
		s.Kill()
		t.Fatal("the server has survived the entry")
	}
	if text := logged.String(); !strings.Contains(text[strings.LastIndex(text, "budget_from=")+1:], "=1:8 ") {
		t.Fatalf("the log does not name the entry last:\n%.2000s", text)
	}

	k.options.Env = []string{"KALAM_STORAGE_BUDGET_FROM=1:8"}
	k.start()
	shows(t, k.server, map[string]string{`SELECT n FROM t`: `[[20000000]]`})
	k.sql(`UPDATE t SET n = n + 1 WHERE id = 1`)
	if err := k.server.Stop(ctx); err != nil {
		t.Fatal(err)
	}

	k.options.Env = nil
	k.verify()
	k.start()
	shows(t, k.server, map[string]string{`SELECT n FROM t`: `[[20000001]]`})
}

// expensiveStatements are short, and would take seconds or gigabytes without a budget.
var expensiveStatements = []struct {
	sql  string
	code problem.Code
}{
	{`UPDATE notes SET body = 'y' WHERE id = 1 AND regexp_matches(repeat(body, 300000), '(x?){900}y')`, problem.TooExpensive},
	{`UPDATE notes SET body = 'y' WHERE id = 1 AND length(string_split(repeat(body, 60000000), '')) = 1`, problem.TooExpensive},
	{`UPDATE notes SET body = left(repeat(body, 12000000), 1) WHERE id = 1`, problem.TooExpensive}, // only for a limited user
	{`DELETE FROM notes WHERE id = 1 AND repeat(body, 200000) LIKE '%' || repeat(body, 100000) || 'y'`, problem.TooExpensive},
	{`SELECT length(repeat('x', 2000000000))`, problem.OutOfMemory},
	{`SELECT length(repeat(body, 2000000000)) FROM notes WHERE id = 1`, problem.OutOfMemory},
	{`SELECT len(range(300000000))`, problem.OutOfMemory},
}

// bearer sends a token with each request.
type bearer struct {
	token string
	next  http.RoundTripper
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.next.RoundTrip(r)
}

// startWithTwoUsers starts a server under memoryCap. Each user has a row in notes, and the first
// one has limits.
func startWithTwoUsers(t testing.TB, statement string) (o process.Options, s *process.Server, limited, other process.Client) {
	t.Helper()
	o = process.Options{Binary: fixture.Binary(t), Data: t.TempDir(), Start: startCapped}
	s, err := process.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	run := func(c process.Client, sql string) []wire.Result {
		results, err := c.SQL(t.Context(), sql)
		if err != nil {
			t.Fatalf("%s: %v\n%s", sql, err, s.Output())
		}
		return results
	}
	run(s.Client, `CREATE TABLE notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user'); CREATE USER ann; CREATE USER bob;
		GRANT SELECT, INSERT, UPDATE, DELETE ON notes TO ann, bob`)
	transport := &http.Transport{MaxIdleConnsPerHost: 64}
	t.Cleanup(transport.CloseIdleConnections)
	signIn := func(name string) process.Client {
		created, _ := json.Marshal(run(s.Client, `CREATE TOKEN '`+name+`' FOR `+name)[0].Rows)
		token := regexp.MustCompile(`kalam_[\w-]+`).FindString(string(created))
		c := process.Client{URL: s.URL, HTTP: &http.Client{Transport: bearer{token, transport}}}
		run(c, `INSERT INTO notes (id, body) VALUES (1, 'x')`)
		return c
	}
	limited, other = signIn("ann"), signIn("bob")
	run(s.Client, `ALTER USER ann SET (statement = '`+statement+`', query_memory = '256MiB')`)
	return o, s, limited, other
}

const ordinaryWrite = `UPDATE notes SET body = md5(body) WHERE id = 1`

// runDespiteDelays runs a statement and returns its error. It repeats the statement if that has
// used most of its time limit and was then rejected for lack of time, as happens on a busy machine.
// A higher limit is no alternative, because the limit also determines the statement's budget.
func runDespiteDelays(ctx context.Context, c process.Client, sql string, limit time.Duration) error {
	for attempt := 1; ; attempt++ {
		began := time.Now()
		_, err := c.SQL(ctx, sql)
		refused, ok := errors.AsType[*process.RefusedError](err)
		late := ok && (refused.Reply.Code == string(problem.Timeout) || refused.Reply.Code == string(problem.RateLimited))
		if !late || time.Since(began) < limit/2 || attempt == 6 {
			return err
		}
	}
}

func TestExpensiveStatementsFailAloneUnderAMemoryCap(t *testing.T) {
	t.Parallel()
	const limit = 10 * time.Second
	o, s, limited, other := startWithTwoUsers(t, limit.String())
	var requests sync.WaitGroup
	for _, c := range slices.Repeat(expensiveStatements, 3) {
		requests.Go(func() {
			err := runDespiteDelays(t.Context(), limited, c.sql, limit)
			if refused, ok := errors.AsType[*process.RefusedError](err); !ok || refused.Reply.Code != string(c.code) {
				t.Errorf("%s: got %v, want %s", c.sql, err, c.code)
			}
		})
		if _, err := other.SQL(t.Context(), ordinaryWrite); err != nil {
			t.Errorf("the other user's write: %v", err)
		}
	}
	requests.Wait()

	s.Kill() // the refused entries are replayed
	s, err := process.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Kill()
	shows(t, s, map[string]string{`SELECT length(body) FROM notes ORDER BY 1`: `[[1],[32]]`})
}

// BenchmarkWritesBesideExpensiveStatements reports the p99 latency of one user's writes, alone and
// while a limited user sends expensive statements on four connections without a pause.
func BenchmarkWritesBesideExpensiveStatements(b *testing.B) {
	b.Run("refused", func(b *testing.B) {
		_, _, limited, other := startWithTwoUsers(b, "1s")
		var statements []string
		for _, s := range expensiveStatements {
			statements = append(statements, s.sql)
		}
		writeBeside(b, limited, other, statements...)
	})
	b.Run("within the budget", func(b *testing.B) {
		_, _, limited, other := startWithTwoUsers(b, "1s")
		update := func(n int) string {
			return fmt.Sprintf(`UPDATE notes SET body = 'x' WHERE id = 1 AND NOT regexp_matches(repeat(body, %d), '(x?){30}y')`, n)
		}
		refused := sort.Search(1<<20, func(n int) bool {
			_, err := limited.SQL(b.Context(), update(n))
			return err != nil
		})
		if refused < 100 {
			b.Fatalf("%s is refused", update(refused))
		}
		writeBeside(b, limited, other, update(refused-1))
	})
}

func writeBeside(b *testing.B, limited, other process.Client, statements ...string) {
	b.Helper()
	p99 := func() float64 {
		took := make([]time.Duration, b.N)
		for i := range took {
			began := time.Now()
			if _, err := other.SQL(b.Context(), ordinaryWrite); err != nil {
				b.Fatal(err)
			}
			took[i] = time.Since(began)
		}
		slices.Sort(took)
		return float64(took[len(took)*99/100].Microseconds())
	}
	alone := p99()
	ctx, cancel := context.WithCancel(b.Context())
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel()
	for first := range 4 {
		senders.Go(func() {
			for i := first; ctx.Err() == nil; i++ {
				_, _ = limited.SQL(ctx, statements[i%len(statements)])
			}
		})
	}
	beside := p99()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(alone, "p99-µs-alone")
	b.ReportMetric(beside, "p99-µs-beside")
	b.ReportMetric(beside/alone, "ratio")
}
