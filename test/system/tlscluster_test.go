package system

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// certs runs kalam cert on a directory.
func certs(t *testing.T, dir string, args ...string) {
	t.Helper()
	if _, errs, code := runBinary(t, slices.Concat([]string{"cert"}, args, []string{"--dir", dir})...); code != 0 {
		t.Fatalf("kalam cert %q: %s", args, errs)
	}
}

// authority is a certificate authority that kalam cert has created in dir.
type authority struct {
	t   *testing.T
	dir string
}

// clientConfig returns the configuration of a client that trusts the authority.
func (a *authority) clientConfig() *tls.Config {
	a.t.Helper()
	raw, err := os.ReadFile(filepath.Join(a.dir, "ca.pem"))
	must(a.t, err)
	pool, err := certificate.Pool(raw)
	must(a.t, err)
	return &tls.Config{RootCAs: pool}
}

// newTLSCluster returns a rig whose nodes have certificates for peer and client connections,
// created by kalam cert in the directories nodes and web.
func newTLSCluster(t *testing.T) (c *clusterRig, nodes string, web *authority) {
	t.Helper()
	c = newClusterRig(t)
	nodes, web = filepath.Join(c.dir, "nodes"), &authority{t: t, dir: filepath.Join(c.dir, "web")}
	certs(t, nodes, "ca")
	certs(t, web.dir, "ca")
	certs(t, web.dir, "server", "127.0.0.1", "--name", "web")
	for n := range 4 {
		certs(t, nodes, "node", "127.0.0.1", "--name", fmt.Sprint("node-", n+1))
	}
	c.env = func(node int) []string {
		return tlsEnv(nodes, filepath.Join(nodes, fmt.Sprint("node-", node)), web.dir)
	}
	transport := &http.Transport{TLSClientConfig: web.clientConfig(), ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	c.trust = &http.Client{Transport: transport}
	return c, nodes, web
}

// tlsEnv returns the settings of a node that uses the certificate own and trusts peers signed by
// the authority in nodes.
func tlsEnv(nodes, own, web string) []string {
	return []string{
		"KALAM_TLS_PEER_CA=" + filepath.Join(nodes, "ca.pem"), "KALAM_TLS_PEER_CERT=" + own + ".pem", "KALAM_TLS_PEER_KEY=" + own + ".key",
		"KALAM_TLS_CERT=" + filepath.Join(web, "web.pem"), "KALAM_TLS_KEY=" + filepath.Join(web, "web.key"),
	}
}

// numbered is a row of app.m.
type numbered struct {
	ID int64  `json:"id"`
	V  string `json:"v"`
}

// load writes rows through one node and subscribes to them on another. Neither connection may fail.
type load struct {
	c       *clusterRig
	wrote   atomic.Int64 // rows that were acknowledged
	heard   atomic.Int64 // rows delivered by the live query
	failure atomic.Pointer[error]
	stop    context.CancelFunc
	running sync.WaitGroup
}

func startLoad(c *clusterRig, web *authority, writer, reader int) *load {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.ctx)
	l := &load{c: c, stop: cancel}
	connect := func(node int) *link.Client {
		client, err := link.New(c.servers[node].URL, link.TLS(web.clientConfig()), link.OnRetry(func(err error) { l.fail(ctx, fmt.Errorf("node %d: %w", node, err)) }))
		if err != nil {
			c.t.Fatal(err)
		}
		return client
	}
	to, from := connect(writer), connect(reader)
	l.running.Go(func() {
		for id := int64(0); ctx.Err() == nil; id++ {
			if _, err := to.Table("app.m").Insert(ctx, numbered{ID: id, V: "row"}); err != nil {
				l.fail(ctx, err)
				return
			}
			l.wrote.Add(1)
			time.Sleep(10 * time.Millisecond) // paces the load
		}
	})
	l.running.Go(func() {
		for event, err := range from.Subscribe(ctx, "SELECT id, v FROM app.m").Events() {
			if err != nil {
				l.fail(ctx, err)
				return
			}
			switch e := event.(type) {
			case *link.Initial:
				l.heard.Add(e.Data.NumRows())
			case *link.Insert:
				l.heard.Add(e.Data.NumRows())
			}
		}
	})
	c.t.Cleanup(l.end)
	return l
}

// fail records the first client error that occurs before the load is stopped.
func (l *load) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		l.failure.CompareAndSwap(nil, &err)
	}
}

func (l *load) end() {
	l.stop()
	l.running.Wait()
}

// goOn waits until both clients have made progress, and fails the test if either reports an error.
func (l *load) goOn(what string) {
	l.c.t.Helper()
	const more = 20
	wrote := l.wrote.Load() + more
	l.c.eventually("the load goes on "+what, func() bool {
		if err := l.failure.Load(); err != nil {
			l.c.t.Fatalf("%s a client was told: %v", what, *err)
		}
		return l.wrote.Load() >= wrote && l.heard.Load() >= wrote
	})
}

// expiries returns the certificate expiry times that a node reports.
func (c *clusterRig) expiries(node int) string {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.ctx, http.MethodGet, c.servers[node].URL+"/metrics", http.NoBody)
	if err != nil {
		c.t.Fatal(err)
	}
	reply, err := c.trust.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer reply.Body.Close()
	raw, err := io.ReadAll(reply.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^kalam_tls_expiry_timestamp_seconds.*$`).FindAllString(string(raw), -1)
	if len(found) != 2 {
		c.t.Fatalf("node %d tells of the certificates %q", node, found)
	}
	return strings.Join(found, "\n")
}

// TestTLSCluster renews all certificates of three nodes while clients write and subscribe, and has
// a node reconnect with the new certificates. KALAM_COUNT=50 renews them 50 times.
func TestTLSCluster(t *testing.T) {
	t.Parallel()
	c, nodes, web := newTLSCluster(t)
	c.start(1, 2, 3)
	c.sql(1, `CREATE SCHEMA app; CREATE TABLE app.m (id BIGINT PRIMARY KEY, v TEXT)`)
	l := startLoad(c, web, 1, 2)
	l.goOn("at first")
	for range seed.Count(t, 1) {
		before := map[int]string{}
		for n := range c.servers {
			before[n] = c.expiries(n)
		}
		certs(t, nodes, "renew", "node-1", "node-2", "node-3")
		certs(t, web.dir, "renew", "web")
		for n := range c.servers {
			c.eventually(fmt.Sprintf("node %d has its new certificates", n), func() bool {
				now := strings.Split(c.expiries(n), "\n")
				return !strings.Contains(before[n], now[0]) && !strings.Contains(before[n], now[1])
			})
		}
		l.goOn("with renewed certificates")
	}
	c.restartFollower(3)
	l.goOn("after new connections between nodes")
	c.checkUser()
	c.checkTopic(web, 3, l.wrote.Load())
	l.end()
	c.refuseStranger(nodes, web)
}

// restartFollower stops and restarts a node that is not the leader.
func (c *clusterRig) restartFollower(node int) {
	c.t.Helper()
	if c.leader(node) == node {
		c.moveLeader(1)
	}
	if err := c.servers[node].Stop(c.ctx); err != nil {
		c.t.Fatal(err)
	}
	delete(c.servers, node)
	c.start(node)
}

// moveLeader transfers leadership to a node.
func (c *clusterRig) moveLeader(to int) {
	c.t.Helper()
	body := strings.NewReader(fmt.Sprintf(`{"node":%d}`, to))
	if err := c.servers[to].Call(c.ctx, http.MethodPost, "/v1/cluster/transfer", "application/json", body, nil, nil); err != nil {
		c.t.Fatal(err)
	}
	c.eventually("the leader has moved", func() bool { return c.leader(to) == to })
}

// checkUser creates a user on one node, checks that the user can sign in on every node, and drops
// the user on another node.
func (c *clusterRig) checkUser() {
	c.t.Helper()
	c.sql(1, `CREATE ROLE staff; CREATE USER ann PASSWORD 'correct horse battery'`)
	c.awaitSignIn("ann can sign in", http.StatusOK, `"ann"`)
	c.sql(2, `DROP USER ann`)
	c.awaitSignIn("ann is refused", http.StatusUnauthorized, "")
}

// awaitSignIn polls all nodes concurrently as ann until each responds with status and text. For
// each node it logs how long after the change the first such request was sent and answered. By
// design, a rejection takes as long as a password check.
func (c *clusterRig) awaitSignIn(what string, status int, text string) {
	c.t.Helper()
	began := time.Now()
	var nodes sync.WaitGroup
	for node, s := range c.servers {
		nodes.Go(func() {
			for c.ctx.Err() == nil {
				asked := time.Since(began)
				got, answer, err := c.signIn(s.URL)
				if err != nil {
					c.t.Errorf("%s at node %d: %v", what, node, err)
					return
				}
				if got == status && strings.Contains(answer, text) {
					c.t.Logf("%s at node %d: asked %s after the change, answered after %s", what, node, asked, time.Since(began))
					return
				}
			}
			c.t.Errorf("not in time: %s at node %d", what, node)
		})
	}
	if nodes.Wait(); c.t.Failed() {
		c.t.FailNow()
	}
}

// signIn authenticates to a node as ann and queries the current user.
func (c *clusterRig) signIn(url string) (status int, answer string, err error) {
	r, err := http.NewRequestWithContext(c.ctx, http.MethodPost, url+"/v1/sql", strings.NewReader(`{"sql":"SELECT current_user_id()"}`))
	if err != nil {
		return 0, "", err
	}
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth("ann", "correct horse battery")
	reply, err := c.trust.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer reply.Body.Close()
	raw, err := io.ReadAll(reply.Body)
	return reply.StatusCode, string(raw), err
}

// checkTopic reads at least count records of app.m using the Kafka protocol over TLS.
func (c *clusterRig) checkTopic(web *authority, node int, count int64) {
	c.t.Helper()
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[node]), kgo.DialTLSConfig(web.clientConfig()), kgo.ConsumeTopics("app.m"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer consumer.Close()
	for read := int64(0); read < count; {
		fetches := consumer.PollFetches(c.ctx)
		if err := fetches.Err(); err != nil {
			c.t.Fatalf("Kafka with TLS: %v", err)
		}
		read += int64(fetches.NumRecords())
	}
}

// refuseStranger starts a fourth node, which the cluster expects, with a certificate from a
// different authority.
func (c *clusterRig) refuseStranger(nodes string, web *authority) {
	c.t.Helper()
	raft := fixture.FreeAddress(c.t)
	body := strings.NewReader(fmt.Sprintf(`{"node":4,"address":%q}`, raft))
	if err := c.servers[1].Call(c.ctx, http.MethodPost, "/v1/cluster/add", "application/json", body, nil, nil); err != nil {
		c.t.Fatal(err)
	}
	other := filepath.Join(c.dir, "other")
	certs(c.t, other, "ca")
	certs(c.t, other, "node", "127.0.0.1", "--name", "node-4")
	c.env = func(int) []string { return tlsEnv(nodes, filepath.Join(other, "node-4"), web.dir) }
	ctx, cancel := context.WithTimeout(c.ctx, fixture.Patience)
	defer cancel()
	o := c.options(4, raft)
	refused := errors.New("refused")
	ctx, stop := context.WithCancelCause(ctx)
	o.Log = &watcher{text: "unknown certificate authority", found: func() { stop(refused) }}
	s, err := process.Start(ctx, o)
	if err == nil {
		s.Kill()
		c.t.Fatal("a node of another authority has become a member")
	}
	if context.Cause(ctx) != refused { //nolint:errorlint // the cause is not wrapped
		c.t.Errorf("the node does not say why it is refused: %v", err)
	}
}

// watcher calls found when a text is written.
type watcher struct {
	text  string
	found func()
	seen  strings.Builder
}

// Write implements io.Writer.
func (w *watcher) Write(p []byte) (int, error) {
	w.seen.Write(p)
	if strings.Contains(w.seen.String(), w.text) {
		w.found()
	}
	return len(p), nil
}
