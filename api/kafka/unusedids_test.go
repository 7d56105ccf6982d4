package kafka

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
)

// watchedState counts the reads of a coordinator. A view is what it needs to scan a table.
type watchedState struct {
	*materializer.Materializer
	views, rows int
}

func (s *watchedState) View() (*materializer.View, error) {
	s.views++
	return s.Materializer.View()
}

func (s *watchedState) Row(t *catalog.Table, p log.PartitionID, key []byte) (materializer.KeyedRow, log.Position, error) {
	s.rows++
	return s.Materializer.Row(t, p, key)
}

// trimmedLog has lost its changes while trimmed is set.
type trimmedLog struct {
	*log.Log
	trimmed bool
}

func (l *trimmedLog) Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error) {
	if l.trimmed {
		return nil, problem.New(problem.Trimmed, "injected")
	}
	return l.Log.Read(p, from, maxBytes)
}

// steppedCoordinator is a second transaction coordinator with its own clock, which the test steps. It
// learns of the transactions of clients only from the log, as if another node had received them.
type steppedCoordinator struct {
	*txn.Coordinator
	k     *stack
	state *watchedState
	log   *trimmedLog
	now   *clock.Manual
}

func (k *stack) steppedCoordinator() *steppedCoordinator {
	c := &steppedCoordinator{k: k, state: &watchedState{Materializer: k.state}, log: &trimmedLog{Log: k.log}, now: clock.NewManual(time.Now())}
	c.Coordinator = txn.New(txn.Options{
		Node: k.server.node, Groups: k.server.groups, Log: c.log, Materializer: c.state, IDs: drafting.NewIDs(2),
		MaxTimeout: time.Hour, Clock: c.now, Logger: slog.New(slog.NewTextHandler(testLog{k.t}, nil)),
	})
	return c
}

func (c *steppedCoordinator) stepAfter(d time.Duration) {
	c.now.Move(d)
	c.Step(asRoot(c.k.t))
}

// storeUnused stores n transactional IDs that have committed a transaction.
func (c *steppedCoordinator) storeUnused(prefix string, n int) {
	const writers = 100
	var wg sync.WaitGroup
	for first := range writers {
		wg.Go(func() {
			for i := first; i < n; i += writers {
				unused := &txn.Transaction{ID: fmt.Sprint(prefix, i), ProducerID: int64(i), State: txn.CompleteCommit, Version: problem.NoVersion}
				if err := c.Store(asRoot(c.k.t), unused); err != nil {
					c.k.t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

// abandon begins a transaction with a timeout of ten minutes, and does not end it.
func (k *stack) abandon(id string) {
	k.t.Helper()
	c := k.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	if err := c.BeginTransaction(); err != nil {
		k.t.Fatal(err)
	}
	if err := c.ProduceSync(k.t.Context(), &kgo.Record{Topic: "abandoned", Value: []byte("v")}).FirstErr(); err != nil {
		k.t.Fatal(err)
	}
}

func TestUnusedTransactionalIDsAreNotRead(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.steppedCoordinator()
	c.storeUnused("unused", 200)
	c.stepAfter(0)
	k.abandon("open")
	*c.state = watchedState{Materializer: k.state}
	for range 300 { // includes the searches for hanging transactions
		c.stepAfter(time.Second)
	}
	if c.state.views != 0 || c.state.rows != 1 {
		t.Errorf("%d scans and %d reads of rows, want only one read of the open transaction", c.state.views, c.state.rows)
	}
	if state := k.known("open").State; state != txn.Ongoing {
		t.Fatalf("the transaction is %s before its timeout", state)
	}
	c.stepAfter(15 * time.Minute)
	if state := k.known("open").State; state != txn.CompleteAbort {
		t.Fatalf("the transaction is %s after its timeout", state)
	}
	c.stepAfter(time.Second)
	rows := c.state.rows
	c.stepAfter(15 * time.Minute)
	if c.state.rows != rows {
		t.Error("a transaction that has ended is still read")
	}
}

func TestOpenTransactionsAreFoundWithoutTheLog(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.abandon("before the start")
	c := k.steppedCoordinator()
	c.stepAfter(0)
	k.abandon("trimmed")
	c.log.trimmed = true
	c.stepAfter(15 * time.Minute)
	for _, id := range []string{"before the start", "trimmed"} {
		if state := k.known(id).State; state != txn.CompleteAbort {
			t.Errorf("%q is %s after its timeout", id, state)
		}
	}
}

func TestTransactionalIDsExpireInSteps(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.steppedCoordinator()
	c.storeUnused("old", txn.IDsPerStep+10)
	c.now.Move(2 * 24 * time.Hour)
	c.storeUnused("recent", 3)
	c.now.Move(6 * 24 * time.Hour)
	for _, want := range []int{13, 3, 3} {
		c.stepAfter(time.Second)
		if left := len(must(c.List())(t)); left != want {
			t.Fatalf("%d IDs are left, want %d", left, want)
		}
	}
	c.stepAfter(2 * 24 * time.Hour)
	if left := len(must(c.List())(t)); left != 0 {
		t.Errorf("%d IDs are left after the next pass", left)
	}
}
