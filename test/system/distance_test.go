package system

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/fixture"
)

// distantLink forwards the connections to one node, and delays their data in both directions.
type distantLink struct {
	delay time.Duration
	held  sync.RWMutex // while it is locked, the node receives nothing
}

// newDistantCluster starts three nodes between which a round trip takes rtt.
func newDistantCluster(t *testing.T, groups int, rtt time.Duration) (*clusterRig, map[int]*distantLink) {
	t.Helper()
	var work sync.WaitGroup
	t.Cleanup(work.Wait) // after the nodes have been killed
	c, links, listens := newClusterRig(t), map[int]*distantLink{}, map[int]string{}
	for i := range c.peers {
		node := i + 1
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		must(t, err)
		context.AfterFunc(t.Context(), func() { _ = l.Close() })
		links[node], listens[node] = &distantLink{delay: rtt / 2}, fixture.FreeAddress(t)
		c.peers[i] = strconv.Itoa(node) + "=" + l.Addr().String()
		link, target := links[node], listens[node]
		work.Go(func() {
			for from, err := l.Accept(); err == nil; from, err = l.Accept() {
				work.Go(func() { link.serve(t.Context(), from, target) })
			}
		})
	}
	c.groups, c.env = groups, func(node int) []string { return []string{"KALAM_CLUSTER_RAFT=" + listens[node]} }
	c.start(1, 2, 3)
	return c, links
}

func (l *distantLink) serve(ctx context.Context, from net.Conn, target string) {
	defer from.Close()
	to, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	var replies sync.WaitGroup
	replies.Go(func() { l.pass(from, to) })
	l.pass(to, from)
	replies.Wait()
}

// pass copies data until either connection fails, and then closes both.
func (l *distantLink) pass(to io.WriteCloser, from io.ReadCloser) {
	type packet struct {
		data string
		due  time.Time
	}
	packets := make(chan packet, 4096)
	go func() {
		defer close(packets)
		buffer := make([]byte, 64<<10)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			packets <- packet{string(buffer[:n]), time.Now().Add(l.delay)}
		}
	}()
	closeBoth := func() { _ = errors.Join(to.Close(), from.Close()) }
	defer closeBoth()
	for p := range packets {
		time.Sleep(time.Until(p.due))
		l.held.RLock()
		_, err := io.Copy(to, strings.NewReader(p.data))
		l.held.RUnlock()
		if err != nil {
			closeBoth()
		}
	}
}
