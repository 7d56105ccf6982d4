package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/session/forward"
	"kalamlog.dev/kalam/test/fixture"
)

// forwardingRig is a cluster of three groups whose nodes can pretend to lack some of them.
type forwardingRig struct {
	t             *testing.T
	nodes         []*groupedNode
	leader, front *groupedNode // of group 2, and another node
	frontID       int

	lacks [4]atomic.Uint64 // the groups, by node
	blind atomic.Bool      // a node finds that out only when it runs a statement

	// The next request with this text is lost, or its reply is.
	losesRequest, losesReply atomic.Pointer[string]
	latest                   atomic.Pointer[faultyStream] // that has carried a statement
}

const forwardingSchema = `
	CREATE TYPE g2.mood AS ENUM ('calm', 'glad');
	CREATE TABLE g2.item (id serial PRIMARY KEY, name text UNIQUE, price numeric(6,2) CHECK (price > 0), mood g2.mood, at timestamptz, tags text[]);
	CREATE TABLE g2.fires (id int PRIMARY KEY); CREATE TABLE g2.audit (id int, who text);
	CREATE TABLE g2.child (id int PRIMARY KEY, parent int REFERENCES g2.t DEFERRABLE);
	CREATE FUNCTION g2.record() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
		RAISE NOTICE 'row %', NEW.id USING HINT = 'a hint'; INSERT INTO g2.audit VALUES (NEW.id, current_user); RETURN NEW; END$$;
	CREATE TRIGGER record AFTER INSERT ON g2.fires FOR EACH ROW EXECUTE FUNCTION g2.record();
	CREATE FUNCTION g2.bump(k int) RETURNS int LANGUAGE plpgsql AS $$DECLARE r int; BEGIN
		UPDATE g2.t SET n = n + 1 WHERE id = k RETURNING n INTO STRICT r; RETURN r; END$$;
	CREATE FUNCTION g2.rows() RETURNS refcursor LANGUAGE plpgsql AS $$DECLARE c refcursor; BEGIN
		OPEN c FOR SELECT id FROM g2.t ORDER BY id; RETURN c; END$$;
	CREATE PROCEDURE g2.steps() LANGUAGE plpgsql AS $$BEGIN
		INSERT INTO g2.t VALUES (10, 0); COMMIT; INSERT INTO g2.t VALUES (11, 0); ROLLBACK; INSERT INTO g2.t VALUES (12, 0); END$$;
	CREATE ROLE clerk; GRANT USAGE ON SCHEMA g2 TO clerk; GRANT SELECT, INSERT ON g2.fires, g2.audit TO clerk`

func startForwarding(t *testing.T) *forwardingRig {
	r := &forwardingRig{t: t}
	r.nodes = startGroupedWith(t, 3, nil, func(node int, o *query.Options) {
		p := fakePlacement{r, node}
		o.Placement, o.BeforeStatement, o.SQLPeers = p, p.refuse, faultyPeers{o.SQLPeers, r}
	})
	leader := r.nodes[0].leaderOf(2)
	r.frontID = leader%3 + 1
	r.leader, r.front = r.nodes[leader-1], r.nodes[r.frontID-1]
	c := r.connect(r.leader)
	for _, sql := range strings.Split(forwardingSchema, "\n\tCREATE")[1:] {
		c.must("CREATE" + sql)
	}
	c.must("INSERT INTO g3.t VALUES (3, 30)")
	return r
}

// reset gives the tables their first rows, and then removes some groups from the front.
func (r *forwardingRig) reset(lacks log.GroupSet, blind bool) {
	for i := range r.lacks {
		r.lacks[i].Store(0)
	}
	c := r.connect(r.leader)
	defer c.close()
	c.must(`DELETE FROM g2.child; DELETE FROM g2.item; DELETE FROM g2.fires; DELETE FROM g2.audit; DELETE FROM g2.t;
		INSERT INTO g2.t VALUES (1, 0), (2, 0); SELECT setval('g2.item_id_seq', 1, false)`)
	r.lacks[r.frontID].Store(uint64(lacks))
	r.blind.Store(blind)
}

var forwardedMetric = regexp.MustCompile(`(?m)^kalam_query_forwarded_total\S* (\d+)`)

// forwarded returns the number of statements that the front has forwarded.
func (r *forwardingRig) forwarded() (sum int) {
	for _, m := range forwardedMetric.FindAllStringSubmatch(r.front.body("GET", "/metrics", ""), -1) {
		n, _ := strconv.Atoi(m[1])
		sum += n
	}
	return sum
}

type fakePlacement struct {
	rig  *forwardingRig
	node int
}

func (p fakePlacement) lacks(node int) log.GroupSet { return log.GroupSet(p.rig.lacks[node].Load()) }

func (p fakePlacement) Served() log.GroupSet {
	if p.rig.blind.Load() {
		return log.AllGroups
	}
	return ^p.lacks(p.node)
}

func (p fakePlacement) NodesWith(groups log.GroupSet) (nodes []log.NodeID, _ error) {
	for i := range 3 {
		if node := (p.rig.frontID+1+i)%3 + 1; p.lacks(node)&groups == 0 { // the leader of group 2 is the first
			nodes = append(nodes, log.NodeID(node))
		}
	}
	if nodes == nil {
		return nil, problem.New(problem.Unsupported, "no node has %s", groups)
	}
	return nodes, nil
}

var groupSchema = regexp.MustCompile(`\bg(\d)"?\.`)

func (p fakePlacement) refuse(sql string) error {
	for _, m := range groupSchema.FindAllStringSubmatch(sql, -1) {
		if g := log.GroupID(m[1][0] - '0'); p.lacks(p.node).Has(g) {
			return log.Elsewhere(log.GroupSet(0).With(g))
		}
	}
	return nil
}

type faultyPeers struct {
	forward.Peers
	rig *forwardingRig
}

func (p faultyPeers) Dial(ctx context.Context, node log.NodeID) (io.ReadWriteCloser, error) {
	conn, err := p.Peers.Dial(ctx, node)
	return &faultyStream{ReadWriteCloser: conn, rig: p.rig}, err
}

type faultyStream struct {
	io.ReadWriteCloser
	rig  *forwardingRig
	deaf atomic.Bool
}

func (s *faultyStream) Write(data []byte) (int, error) {
	has := func(armed *atomic.Pointer[string]) bool {
		text := armed.Load()
		return text != nil && bytes.Contains(data, []byte(*text)) && armed.CompareAndSwap(text, nil)
	}
	if bytes.Contains(data, []byte("g2.")) {
		s.rig.latest.Store(s)
	}
	if has(&s.rig.losesRequest) {
		return 0, io.ErrClosedPipe
	}
	if has(&s.rig.losesReply) {
		s.deaf.Store(true)
	}
	return s.ReadWriteCloser.Write(data)
}

func (s *faultyStream) Read(data []byte) (int, error) {
	for {
		if n, err := s.ReadWriteCloser.Read(data); err != nil || !s.deaf.Load() {
			return n, err
		}
	}
}

// recordingConn writes down all that a client of PostgreSQL's protocol receives.
type recordingConn struct {
	*pgconn.PgConn
	t                   *testing.T
	extended            bool
	text, notifications strings.Builder
}

func (r *forwardingRig) connect(n *groupedNode) *recordingConn {
	c := &recordingConn{t: r.t}
	config, err := pgconn.ParseConfig(fmt.Sprintf("postgres://root@%s/kalam?sslmode=disable", n.server.PostgresAddr()))
	must(r.t, err)
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { fmt.Fprintf(&c.text, "%+v\n", *n) }
	config.OnNotification = func(_ *pgconn.PgConn, n *pgconn.Notification) {
		fmt.Fprintln(&c.notifications, n.Channel, n.Payload, n.PID == c.PID())
	}
	c.PgConn, err = pgconn.ConnectConfig(r.t.Context(), config)
	must(r.t, err)
	r.t.Cleanup(c.close)
	return c
}

func (c *recordingConn) close() { _ = c.Close(context.Background()) }

func (c *recordingConn) must(sql string) {
	c.t.Helper()
	if got := c.run(sql); strings.Contains(got, "Severity:ERROR") || strings.Contains(got, "failure:") {
		c.t.Fatalf("%s: %s", sql, got)
	}
}

// run returns what a statement has caused. The data of COPY FROM follows "<<". PID stands for the process ID.
// AWAIT returns all notifications once one has a payload.
func (c *recordingConn) run(sql string) string {
	c.text.Reset()
	ctx, cancel := context.WithTimeout(c.t.Context(), fixture.Patience)
	defer cancel()
	sql = strings.ReplaceAll(sql, "PID", strconv.FormatUint(uint64(c.PID()), 10))
	var results []*pgconn.Result
	var err error
	switch sql, data, copies := strings.Cut(sql, "<<"); {
	case strings.HasPrefix(sql, "AWAIT "):
		for err == nil && !strings.Contains(c.notifications.String(), sql[len("AWAIT "):]) {
			err = c.WaitForNotification(ctx)
		}
		c.text.WriteString(c.notifications.String())
	case copies:
		results = append(results, new(pgconn.Result))
		results[0].CommandTag, err = c.CopyFrom(ctx, strings.NewReader(data), sql)
	case strings.HasSuffix(sql, "TO STDOUT"):
		_, err = c.CopyTo(ctx, &c.text, sql)
	case c.extended && !strings.Contains(sql, "; "):
		results = append(results, c.ExecParams(ctx, sql, [][]byte{[]byte("1")}[:strings.Count(sql, "$1")], nil, nil, nil).Read())
		err = results[0].Err
	default:
		results, err = c.Exec(ctx, strings.ReplaceAll(sql, "$1", "1")).ReadAll()
	}
	for _, r := range results {
		fmt.Fprintf(&c.text, "%v %s %s\n", r.FieldDescriptions, r.Rows, r.CommandTag)
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		fmt.Fprintf(&c.text, "%+v\n", *e)
	} else if err != nil {
		fmt.Fprintln(&c.text, "failure:", err)
	}
	fmt.Fprintf(&c.text, "status %c %s\n", c.TxStatus(), c.ParameterStatus("TimeZone"))
	return c.text.String()
}

// start runs a statement in the background.
func (c *recordingConn) start(sql string) <-chan string {
	done := make(chan string, 1)
	go func() { done <- c.run(sql) }()
	return done
}
