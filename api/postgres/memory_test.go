package postgres_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// startScarce starts a server with 60 MiB for its requests.
func startScarce(t *testing.T, settings ...string) *testServer {
	t.Helper()
	s := start(t, append(settings, "limits.memory", "256MiB")...)
	mustExec(t, s.connect(t), "CREATE TABLE t (id int PRIMARY KEY, s text); INSERT INTO t VALUES (0, '')")
	return s
}

// oversized is a literal with which a statement runs alone on such a server.
var oversized = "'" + strings.Repeat(",", 60_000) + "'"

// awaitMetric waits until /metrics has a line that begins with a text.
func (s *testServer) awaitMetric(t *testing.T, line string) {
	t.Helper()
	for ctx := fixture.Within(t, fixture.Patience); ; {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.HTTPAddr().String()+"/metrics", http.NoBody)
		noError(t, err)
		r.Close = true
		reply, err := http.DefaultClient.Do(r)
		noError(t, err)
		text, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		noError(t, err)
		if strings.Contains(string(text), "\n"+line) {
			return
		}
	}
}

const (
	noMemoryHeld   = "kalam_admission_request_bytes 0\n"
	waitsForMemory = `kalam_admission_delay_seconds{resource="memory"`
)

func TestLargeStatementsWaitButNotForTheirOwnWaiters(t *testing.T) {
	t.Parallel()
	s := startScarce(t)
	holder, waiter, bystander := s.connect(t), s.connect(t), s.connect(t)
	mustExec(t, holder, "BEGIN; UPDATE t SET s = 'held' WHERE id = 0")
	var running sync.WaitGroup
	running.Go(func() {
		if _, err := waiter.Exec(t.Context(), "UPDATE t SET s = "+oversized+" WHERE id = 0"); err != nil {
			t.Error(err)
		}
	})
	awaitValue(t, bystander, "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'", "1")
	for id, send := range []func(sql string) error{
		func(sql string) error {
			_, err := s.connect(t).Exec(t.Context(), strings.Replace(sql, "$1", oversized, 1))
			return err
		},
		func(sql string) error { _, err := s.connect(t).Exec(t.Context(), sql, oversized); return err },
	} {
		running.Go(func() {
			if err := send(fmt.Sprintf("INSERT INTO t VALUES (%d, $1)", 10+id)); err != nil {
				t.Error(err)
			}
		})
	}
	s.awaitMetric(t, waitsForMemory)
	returns(t, bystander, "SELECT count(*) FROM t", "1")
	mustExec(t, holder, "INSERT INTO t VALUES (1, "+oversized+")")
	mustExec(t, holder, "COMMIT")
	running.Wait()
	returns(t, bystander, "SELECT count(*) FROM t WHERE length(s) >= 60000", "4")
	s.awaitMetric(t, noMemoryHeld)
}

func TestClientThatStopsWithinAMessageLosesItsMemory(t *testing.T) {
	t.Parallel()
	s := startScarce(t, "limits.client_timeout", "2s")
	c := s.connect(t)
	_, err := c.PgConn().Conn().Write(append(binary.BigEndian.AppendUint32([]byte{'Q'}, 8<<20), make([]byte, 200<<10)...))
	noError(t, err)
	endsWith(t, c, "57014")
	s.awaitMetric(t, noMemoryHeld)
}

func TestCopiesBeyondTheBudgetTakeTurns(t *testing.T) {
	t.Parallel()
	const copies, rows = 4, 12_000
	s := startScarce(t)
	var running sync.WaitGroup
	var open []*io.PipeWriter
	for n := range copies {
		var data strings.Builder
		for i := range rows {
			fmt.Fprintf(&data, "%d\t%0100d\n", 1+n*rows+i, i)
		}
		c := s.connect(t)
		end, w := io.Pipe()
		open = append(open, w)
		running.Go(func() {
			sql := fmt.Sprintf("COPY t FROM STDIN WITH (ATOMIC %t)", n > 0)
			if _, err := c.PgConn().CopyFrom(t.Context(), io.MultiReader(strings.NewReader(data.String()), end), sql); err != nil {
				t.Error(err)
			}
		})
	}
	s.awaitMetric(t, waitsForMemory)
	for _, w := range open {
		noError(t, w.Close())
	}
	running.Wait()
	returns(t, s.connect(t), "SELECT count(*) FROM t", "48001")
	s.awaitMetric(t, noMemoryHeld)
}
