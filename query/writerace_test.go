package query

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

const raceRooms = `CREATE TABLE t (id INT PRIMARY KEY, room INT, body TEXT, seen INT);
	CREATE TABLE m (room INT, member TEXT, visits INT, PRIMARY KEY (member, room));
	CREATE POLICY p ON t USING (room IN (SELECT room FROM m WHERE member = current_user_id()));
	INSERT INTO m VALUES (1, 'u', 0); INSERT INTO t VALUES (1, 1, 'ok', 0)`

// A transaction runs again if another client changes what its policies have read, and only then.
func TestTransactionsRunAgainWhenTheirPoliciesChange(t *testing.T) {
	t.Parallel()
	const (
		insert = "BEGIN; INSERT INTO t VALUES (2, 1, 'new', 0); COMMIT"
		update = "BEGIN; UPDATE t SET seen = 1 WHERE id = 1 RETURNING body; "
		leave  = "DELETE FROM m WHERE member = 'u'"
	)
	s := openStack(t)
	s.exec(raceRooms + `; CREATE TABLE bans (member TEXT PRIMARY KEY); CREATE TABLE board (id INT PRIMARY KEY);
		CREATE POLICY p ON board USING (NOT EXISTS (SELECT 1 FROM bans WHERE member = current_user_id()))`)
	for _, c := range []struct {
		name, sql, other string
		runs             int
		rows             int64 // that are written; -1: forbidden
	}{
		{"insert after removal", insert, leave, 2, -1},
		{"update after removal", update + "COMMIT", leave, 2, 0},
		{"rollback after removal", update + "ROLLBACK", leave, 2, 0},
		{"removal and return", insert, leave + "; INSERT INTO m VALUES (1, 'u', 0)", 2, 1},
		{"ban", "BEGIN; INSERT INTO board VALUES (1); COMMIT", "INSERT INTO bans VALUES ('u')", 2, -1},
		{"ban of another user", "BEGIN; INSERT INTO board VALUES (1); COMMIT", "INSERT INTO bans VALUES ('v')", 1, 1},
		{"another user", insert, "INSERT INTO m VALUES (1, 'v', 0); DELETE FROM m WHERE member = 'v'", 1, 1},
		{"another column", insert, "UPDATE m SET visits = 1", 1, 1},
		{"another room", insert, "INSERT INTO m VALUES (2, 'u', 0)", 1, 1},
	} {
		s.exec("DELETE FROM bans; DELETE FROM m; INSERT INTO m VALUES (1, 'u', 0); DELETE FROM t WHERE id = 2")
		pieces, err := parse.Split(c.sql)
		s.must(err)
		ctx, runs := as("u"), 0
		x := transaction{
			call: &call.Call{Caller: identity.Caller{Name: "u"}, Namespace: catalog.DefaultNamespace, IDs: s.IDs, Local: new(call.Local)}, pieces: pieces, last: 2,
		}
		var out collect
		err = s.writes.Transact(ctx, write.Script{
			Call: x.call, Number: 1, Rollback: parse.TransactionWord(pieces[2]) == parse.RollbackWord,
			Run: func(tx *write.Transaction) error {
				err := s.runIn(ctx, x, tx)
				if runs++; runs == 1 {
					s.exec(c.other)
				}
				return err
			},
		}, &out)
		rows := int64(-1)
		if !problem.Is(err, problem.Forbidden) {
			s.must(err)
			rows = out.results[1].summary.RowCount
		}
		if runs != c.runs || rows != c.rows {
			t.Errorf("%s: %d runs and %d rows, want %d and %d", c.name, runs, rows, c.runs, c.rows)
		}
	}
}

// The row has the body "secret" only while u is no member, so no write of u may return or quote it.
func TestWritesShowNoVersionThatThePoliciesHid(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec(raceRooms)
	var done atomic.Bool
	var wg sync.WaitGroup
	for _, sql := range []string{
		"UPDATE t SET seen = seen + 1 WHERE id = 1 RETURNING body",
		"UPDATE t SET seen = seen + 1 WHERE id = 1 AND replace(body, 'ok', '0')::INT = 0 RETURNING body",
		"UPDATE t SET seen = seen + 1 WHERE replace(body, 'ok', '0')::INT = 0 RETURNING body",
		"BEGIN; UPDATE t SET seen = 0 WHERE id = 1 RETURNING body; ROLLBACK",
	} {
		wg.Go(func() {
			for !done.Load() {
				var out collect
				err := s.Run(as("u"), Request{SQL: sql}, &out)
				if err != nil && !problem.Is(err, problem.Serialization) {
					t.Errorf("%s: %v", sql, err)
					return
				}
				for _, r := range out.results {
					if got := r.lines(); got != "" && got != "ok\n" {
						t.Errorf("%s: %s", sql, got)
						return
					}
				}
			}
		})
	}
	defer wg.Wait()
	defer done.Store(true)
	for range 100 {
		s.exec("BEGIN; DELETE FROM m WHERE room = 1 AND member = 'u'; UPDATE t SET body = 'secret' WHERE id = 1; COMMIT")
		s.exec("BEGIN; UPDATE t SET body = 'ok' WHERE id = 1; INSERT INTO m VALUES (1, 'u', 0); COMMIT")
	}
}

// pausedFold applies nothing while paused is locked.
type pausedFold struct {
	*materializer.Materializer
	paused sync.Mutex
}

func (f *pausedFold) Begin() log.Step {
	f.paused.Lock()
	defer f.paused.Unlock()
	return f.Materializer.Begin()
}

// openPair opens a cluster of two nodes. The fold is that of the second.
func openPair(t *testing.T) (first, second *stack, fold *pausedFold) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	book, stacks, errs := peer.NewBook(), make([]*stack, 2), make([]error, 2)
	var wg sync.WaitGroup
	for i := range stacks {
		s, node := &stack{TB: t, dir: t.TempDir(), small: true}, log.NodeID(i+1)
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		s.must(err)
		book.Set(datadir.TargetOf(node), listener.Addr().String())
		network, err := peer.Open(peer.Options{Listener: listener, Self: datadir.TargetOf(node), Book: book})
		s.must(err)
		t.Cleanup(func() { network.Close() })
		s.state, err = materializer.New(materializer.Options{Backend: s.opener("state")})
		s.must(err)
		stacks[i], fold = s, &pausedFold{Materializer: s.state}
		o := log.Options{
			Dir: s.dir, Fold: fold, Logger: slog.New(slog.DiscardHandler), Identity: datadir.FirstIdentity(node, 1, 2), Network: network,
		}
		wg.Go(func() { s.log, errs[i] = log.Open(ctx, o) })
	}
	wg.Wait()
	stacks[0].must(errors.Join(errs...))
	t.Cleanup(func() {
		for i, s := range stacks {
			wg.Go(func() { errs[i] = errors.Join(s.Close(), s.log.Close()) })
		}
		wg.Wait()
		stacks[0].must(errors.Join(errs...))
	})
	for _, s := range stacks {
		s.writer = s.state.Writer(s.log)
		s.openEngine()
	}
	stacks[0].grant(rights.Everybody, catalog.DefaultNamespace, ordinary)
	return stacks[0], stacks[1], fold
}

// A node that has not applied an acknowledged write does not answer a write from its older state.
func TestWritesOnALaggingNodeSeeAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	first, lagging, fold := openPair(t)
	first.exec(raceRooms + `; CREATE TABLE a (id INT PRIMARY KEY, n INT); CREATE TABLE b (id INT PRIMARY KEY);
		CREATE TABLE own (id INT PRIMARY KEY, n INT); CREATE POLICY p ON own USING (n > 0)`)
	_, err := lagging.log.Barrier(t.Context())
	lagging.must(err)
	table, err := lagging.state.Catalog().Table(catalog.DefaultNamespace, "t")
	lagging.must(err)
	writes := map[string]func(context.Context) (int64, error){
		"row": func(ctx context.Context) (int64, error) {
			m, err := table.RowMutation(mutation.Insert, []datum.Value{datum.IntOf(datum.Integer, 3), datum.IntOf(datum.Integer, 2), {}, {}})
			if err == nil {
				_, err = lagging.Write(ctx, &mutation.Batch{Mutations: []mutation.Mutation{m}})
			}
			return 1, err
		},
	}
	for _, sql := range []string{
		"DELETE FROM a WHERE n = 1",
		"UPDATE a SET n = 0 WHERE id IN (SELECT id FROM a WHERE n = 2)",
		"INSERT INTO b SELECT id FROM a WHERE n = 3",
		"MERGE INTO a USING (SELECT 4 AS id) s ON a.id = s.id WHEN MATCHED THEN DELETE",
		"BEGIN; UPDATE a SET n = 0 WHERE id = 5; ROLLBACK",
		"BEGIN; UPDATE a SET n = 0 WHERE id = 6; SELECT n FROM a WHERE id = 6; ROLLBACK",
		"BEGIN; UPDATE own SET n = 2 WHERE id = 1; ROLLBACK",
		"INSERT INTO t VALUES (2, 2, 'new', 0)",
	} {
		writes[sql] = func(ctx context.Context) (rows int64, err error) {
			var out collect
			err = lagging.Run(ctx, Request{SQL: sql}, &out)
			for _, r := range out.results {
				rows = max(rows, r.summary.RowCount)
			}
			return rows, err
		}
	}
	func() {
		fold.paused.Lock()
		defer fold.paused.Unlock()
		first.exec("INSERT INTO a SELECT i, i FROM range(1, 7) r(i); INSERT INTO own VALUES (1, 1); INSERT INTO m VALUES (2, 'u', 0)")
		var wg sync.WaitGroup
		for name, run := range writes {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(as("u"), 300*time.Millisecond)
				defer cancel()
				if rows, err := run(ctx); !problem.Is(err, problem.Timeout) {
					t.Errorf("%s on the lagging node: %d rows, %v", name, rows, err)
				}
			})
		}
		wg.Wait()
		lagging.exec("BEGIN; SELECT * FROM a; COMMIT") // reads do not wait
	}()
	for name, run := range writes {
		if got := fmt.Sprint(run(as("u"))); got != "1 <nil>" {
			t.Errorf("%s: %s", name, got)
		}
	}
}
