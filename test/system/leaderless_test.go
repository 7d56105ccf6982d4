package system

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// openPath sends a GET request to node, and returns a function that reads the whole response.
func (c *clusterRig) openPath(node int, path, accept string) (*http.Response, func() string) {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.ctx, http.MethodGet, c.servers[node].URL+path, nil)
	must(c.t, err)
	req.Header.Set("Accept", accept)
	res, err := http.DefaultClient.Do(req)
	must(c.t, err)
	return res, func() string {
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		must(c.t, err)
		return string(body)
	}
}

// openSocket opens a WebSocket to node, and returns a function that reads until the server closes it.
func (c *clusterRig) openSocket(node int, requests ...string) func() string {
	c.t.Helper()
	conn, _, err := websocket.Dial(c.ctx, c.servers[node].URL+"/v1/ws", nil)
	must(c.t, err)
	for _, r := range requests {
		must(c.t, conn.Write(c.ctx, websocket.MessageText, []byte(r)))
	}
	return func() (all string) {
		defer conn.CloseNow()
		for {
			_, message, err := conn.Read(c.ctx)
			if websocket.CloseStatus(err) == websocket.StatusGoingAway {
				return all
			}
			must(c.t, err)
			all += string(message)
		}
	}
}

func (c *clusterRig) exports(node int, sample string) bool {
	_, read := c.openPath(node, "/metrics", "text/plain")
	return strings.Contains(read(), sample+"\n")
}

// Node 2 is a voter. Node 3 is a read replica, for which Raft never reports the loss of the leader.
func TestClientsLeaveANodeWithoutALeader(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c, raft := newGrowingRig(t)
	c.start(1)
	c.sql(1, createM)
	c.mustCommand(1, "add", "--read-replica", "3="+raft[3])
	c.start(2, 3)
	c.awaitRoles(1, "1=voter 2=voter 3=read_replica")
	const path, events = "/v1/subscribe?sql=SELECT+*+FROM+app.m", "text/event-stream"
	var readers []func() string
	for node := 2; node <= 3; node++ {
		_, stream := c.openPath(node, path, events)
		readers = append(readers, stream, c.openSocket(node, `{"type":"subscribe","id":"q","body":{"queries":[{"sql":"SELECT * FROM app.m"}]}}`))
	}
	c.kill(1)
	wantDismissal := func(got string) {
		t.Helper()
		if !strings.Contains(got, `"shutting_down"`) || !strings.Contains(got, "no leader") {
			t.Errorf("got %s, want the error of an isolated node", got)
		}
	}
	for _, read := range readers {
		wantDismissal(read())
	}
	for node := 2; node <= 3; node++ {
		wantDismissal(c.openSocket(node)())
		for accept, status := range map[string]int{events: http.StatusOK, "*/*": http.StatusServiceUnavailable} {
			res, read := c.openPath(node, path, accept)
			wantDismissal(read())
			if res.StatusCode != status || !res.Close {
				t.Errorf("node %d, Accept %s: status %d, connection closed: %t", node, accept, res.StatusCode, res.Close)
			}
		}
		if !c.exports(node, `kalam_log_has_leader{group="1"} 0`) {
			t.Errorf("node %d does not report the missing leader", node)
		}
		c.sql(node, "SELECT * FROM app.m") // stale reads continue
	}
	c.start(1)
	c.insert(1, 0, 1)
	for node := 2; node <= 3; node++ {
		c.eventually("the node has a leader", func() bool { return c.exports(node, `kalam_log_has_leader{group="1"} 1`) })
		c.live(node, "", map[int]int{}, 1)
	}
}

// Of two voters, neither can be elected after the other has exited. The second can therefore only
// become the leader through a transfer.
func TestSIGTERMTransfersEveryGroup(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c, _ := newGrowingRig(t)
	c.groups = 3
	c.start(1)
	c.start(2)
	c.awaitRoles(1, "1=voter 2=voter")
	must(t, c.servers[1].Stop(c.ctx))
	for group := 1; group <= c.groups; group++ {
		if out := c.servers[1].Output(); !strings.Contains(out, fmt.Sprintf("group=%d node=2", group)) {
			t.Fatalf("node 1 stopped before node 2 led group %d:\n%s", group, out)
		}
	}
}
