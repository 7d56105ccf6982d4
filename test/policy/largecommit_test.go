package policy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// The schema far is in another Raft group, and so is the view that starts with its table.
const largeSchema = `
	CREATE TABLE a (id INT PRIMARY KEY, n INT, u INT UNIQUE); CREATE INDEX ON a (n);
	CREATE TABLE b (id INT PRIMARY KEY, n INT, u INT); CREATE TABLE docs (id INT PRIMARY KEY);
	INSERT INTO a SELECT range, 0, range FROM range(1500); INSERT INTO b SELECT range, 0, range FROM range(1500);
	INSERT INTO docs SELECT range * 50 FROM range(30);
	CREATE POLICY p ON docs USING (id = 0 OR id IN (SELECT id FROM a WHERE n = 0));
	CREATE TABLE other (u INT PRIMARY KEY);
	CREATE SCHEMA far; CREATE TABLE far.rates (n INT PRIMARY KEY); INSERT INTO far.rates VALUES (0), (1);
	CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM a;
	CREATE MATERIALIZED VIEW pairs AS SELECT a.n AS x, b.n AS y, count(*) AS c FROM a JOIN b USING (id) GROUP BY 1, 2;
	CREATE MATERIALIZED VIEW matched AS SELECT count(*) AS c, sum(b.id) AS s FROM other JOIN b USING (u);
	CREATE MATERIALIZED VIEW far.fed AS SELECT r.n, count(*) AS c FROM far.rates r JOIN a USING (n) GROUP BY 1;
	CREATE QUEUE jobs AS SELECT id FROM a WHERE n = 1 AND id % 100 = 0;
	GRANT SELECT, SUBSCRIBE ON a, b, docs, total, pairs, far.fed, jobs TO editor; GRANT CONSUME ON a TO editor`

// largeWrites has more rows than spillRows, and each statement of otherWrite has fewer.
const (
	largeWrites = "UPDATE a SET n = 1, u = -u; UPDATE b SET n = -1, u = u + 1"
	spillRows   = "500"
	otherWrite  = `INSERT INTO other SELECT range FROM range(400); INSERT INTO other SELECT range FROM range(400, 800);
		INSERT INTO other SELECT range FROM range(800, 1200); INSERT INTO other SELECT range FROM range(1200, 1500)`
)

// heldCommit is a server that stops in the middle of a large transaction.
type heldCommit struct {
	*world
	data          string
	archive       string // archive.url
	held          chan struct{}
	resumed       chan struct{}
	resume        func()
	armed         atomic.Bool
	abandons      atomic.Bool       // resume ends the goroutines that apply the transaction
	before, after map[string]string // the answers of a server that commits it in one entry
	clients       sync.WaitGroup
}

func startHeld(t *testing.T) *heldCommit { return startHeldIn(t, t.TempDir(), "") }

func startHeldIn(t *testing.T, data, archive string) *heldCommit {
	h, oracle := &heldCommit{data: data, archive: archive}, &world{node: startNode(t), token: token("")}
	oracle.admin(largeSchema)
	h.before = oracle.answers()
	oracle.admin(otherWrite + "; BEGIN; " + largeWrites + "; COMMIT")
	h.after = oracle.answers()
	for name, answer := range h.before {
		if answer == h.after[name] {
			t.Errorf("%s does not show the transaction: %s", name, answer)
		}
	}
	h.start(t)
	h.admin("CREATE ROLE editor; " + largeSchema)
	return h
}

func (h *heldCommit) start(t *testing.T) {
	held, resumed := make(chan struct{}), make(chan struct{})
	h.held, h.resumed, h.resume = held, resumed, sync.OnceFunc(func() { close(resumed) })
	hold := sync.OnceFunc(func() { close(held) })
	var chunks atomic.Int64 // of the held transaction; those of other sizes pass
	flags := map[string]any{"server.data": h.data, "cluster.groups": "2", "limits.transaction_spill_rows": spillRows, "limits.idle_transaction": "1h"}
	flags["archive.url"], flags["archive.interval"] = h.archive, "50ms"
	h.world = &world{token: token(""), node: launch(t, flags, func(_ context.Context, done, total int) {
		if done == 0 || !h.armed.Load() {
			return
		}
		if chunks.CompareAndSwap(0, int64(total)); chunks.Load() != int64(total) {
			return
		}
		hold()
		<-resumed
		if h.abandons.Load() {
			runtime.Goexit()
		}
	})}
	t.Cleanup(h.clients.Wait)
	t.Cleanup(h.resume)
}

// begin returns when some but not all steps of the transaction are applied.
func (h *heldCommit) begin(definitions string) {
	h.hold(largeWrites + definitions)
	h.admin(otherWrite)
}

// hold is like begin for any statements.
func (h *heldCommit) hold(sql string) {
	h.armed.Store(true)
	h.clients.Go(func() { h.admin("BEGIN; " + sql + "; COMMIT") })
	select {
	case <-h.held:
	case <-time.After(fixture.Patience):
		h.t.Fatal("the transaction has no steps")
	}
}

func (h *heldCommit) isHeld() bool {
	select {
	case <-h.resumed:
		return false
	default:
		return true
	}
}

// check accepts the answer from before the transaction, and the later one once it can have ended.
func (h *heldCommit) check(name, got string) (committed bool) {
	committed = got == h.after[name]
	if got != h.before[name] && (!committed || h.isHeld()) {
		h.t.Errorf("%s: %.500s\nbefore: %.500s\nafter: %.500s", name, got, h.before[name], h.after[name])
	}
	return committed
}

// wantWait checks that a query has no answer yet.
func (h *heldCommit) wantWait(sql string) {
	body, err := h.post(fixture.Within(h.t, 200*time.Millisecond), "/v1/sql", "", []byte(h.body(sql, nil)))
	if err == nil {
		defer body.Close()
		_, err = io.ReadAll(body)
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		h.t.Errorf("%s has not waited: %v", sql, err)
	}
}

func (h *heldCommit) finish() {
	h.resume()
	h.clients.Wait()
	for name, got := range h.answers() {
		if !h.check(name, got) {
			h.t.Errorf("%s lacks the transaction", name)
		}
	}
	h.wantRow("SELECT * FROM matched", "[1499 1122751]")
}

func (n *node) wantRow(sql, want string) {
	n.t.Helper()
	if got := fmt.Sprintf("%s", n.admin(sql).Rows); got != "["+want+"]" {
		n.t.Errorf("%s: %s, want %s", sql, got, want)
	}
}

func TestReadersStayBeforeALargeCommit(t *testing.T) {
	t.Parallel()
	h := startHeld(t)
	h.follow(h.caughtUp(largeFollowers()))
	resuming, selected, snapshot := h.caughtUp(largeFollowers()), h.caughtUp(largeFollowers()[:1]), h.icebergPosition()
	h.begin("")
	h.follow(append(resuming, largeFollowers()...))
	if now := h.icebergPosition(); now != snapshot {
		t.Errorf("the Iceberg snapshot has moved from %s to %s", snapshot, now)
	}
	for name, got := range h.answers() {
		h.check(name, got)
	}
	h.wantRow("SELECT count(*) FROM other", "[1500]")
	within, repeatable := h.admin("SELECT now() FROM a WHERE id = 0"), h.repeatableRead()
	selected[0].queries[0].position = within.Position // of a SELECT, which lacks the transaction
	repeatable()
	h.finish()

	repeatable()
	h.follow(selected)
	h.wantRow("SELECT sum(n) FROM a AS OF POSITION '"+within.Position+"'", "[0]")
	h.wantRow(fmt.Sprintf("SELECT sum(n) FROM a AS OF TIMESTAMP '%s'", bytes.Trim(within.Rows[0][0], `"`)), "[0]")
	h.wantRow("SELECT count(*) FROM CHANGES(a, since => '"+within.Position+"')", "[1500]")
	h.wantRow("SELECT sum(n) FROM a AS OF POSITION '"+h.icebergPosition()+"'", "[1500]")
	h.clients.Wait()
}

func TestReadersAfterARestartWithinALargeCommit(t *testing.T) {
	t.Parallel()
	h := startHeld(t)
	resuming := h.caughtUp(largeFollowers())
	h.begin("")
	h.abandons.Store(true)
	h.resume()
	h.clients.Wait()
	h.client.CloseIdleConnections()
	must(t, h.Close())
	h.abandons.Store(false)
	h.start(t)

	h.follow(resuming)
	for name, read := range h.readers() {
		h.clients.Go(func() { h.check(name, read()) })
	}
	h.wantWait("SELECT n FROM a WHERE id = 0")
	h.wantRow("SELECT count(*) FROM other", "[1500]")
	h.finish()
}

// New definitions are visible at the decision, so the rows from before it must not be.
func TestReadersWaitForALargeMigration(t *testing.T) {
	t.Parallel()
	h := startHeld(t)
	h.begin("; ALTER TABLE b ADD UNIQUE (u); CREATE MATERIALIZED VIEW built AS SELECT sum(n) AS n FROM b")
	for _, sql := range largeQueries {
		h.clients.Go(func() {
			if !h.check(sql, h.selected(sql)) {
				t.Errorf("%s has not waited", sql)
			}
		})
	}
	h.wantWait("SELECT median(n) FROM b")
	h.finish()
	h.wantRow("SELECT * FROM built", "[-1500]")
}

// A large transaction has its place in the serial order at its decision, although its rows come later.
func TestSerializableDuringALargeCommit(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	h := startHeld(t)
	const read = "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT n FROM b WHERE id = 1499; "
	begun := h.send(t.Context(), "", http.MethodPost, "/v1/sql", h.body(read+"INSERT INTO docs VALUES (1)", map[string]any{"session": "new"}))
	_, err := io.ReadAll(begun.Body)
	must(t, errors.Join(err, begun.Body.Close()))
	h.begin("")
	h.clients.Go(func() {
		_, reply := h.request("", http.MethodPost, "/v1/sql", h.body("COMMIT", map[string]any{"session": begun.Header.Get(wire.SessionHeader)}))
		if !bytes.Contains(reply, []byte("serialization_failure")) {
			t.Errorf("COMMIT: %s", reply)
		}
	})
	h.wantWait(read + "COMMIT")
	h.finish()
}
