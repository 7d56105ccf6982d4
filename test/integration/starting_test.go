package integration

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam"
	"kalamlog.dev/kalam/internal/testkit/port"
)

// A node that waits for its peer answers on its ports, and serves on them once the peer is up.
func TestAnswersWhileStarting(t *testing.T) {
	t.Parallel()
	var peers []string
	for node := range 2 {
		address, release, err := port.Reserve()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(release)
		peers = append(peers, fmt.Sprintf("%d=%s", node+1, address))
	}
	ended := make(chan error, 2)
	ctx, stop := context.WithCancel(t.Context())
	start := func(node string) (web, kafka string) {
		o := kalam.Options{Logger: slog.New(slog.DiscardHandler), Settings: map[string]string{
			"server.data": t.TempDir(), "cluster.node_id": node, "cluster.peers": strings.Join(peers, ","),
		}}
		for _, l := range []*net.Listener{&o.HTTPListener, &o.KafkaListener} {
			var err error
			if *l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
				t.Fatal(err)
			}
		}
		go func() {
			server, err := kalam.Start(ctx, o)
			if err == nil {
				err = server.Wait()
			}
			ended <- err
		}()
		t.Cleanup(func() { stop(); <-ended })
		return "http://" + o.HTTPListener.Addr().String(), o.KafkaListener.Addr().String()
	}
	web, kafka := start("1")
	await := func(method, path string, status int, want string) {
		t.Helper()
		for end := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
			r, _ := http.NewRequest(method, web+path, strings.NewReader(`{"sql": "SELECT 42"}`))
			r.Header.Set("Content-Type", "application/json")
			reply, err := (&http.Client{Timeout: time.Minute}).Do(r)
			got := fmt.Sprint(err)
			if err == nil {
				body, _ := io.ReadAll(reply.Body)
				reply.Body.Close()
				if got = string(body); reply.StatusCode == status && strings.Contains(got, want) {
					return
				}
			}
			if time.Now().After(end) {
				t.Fatalf("%s %s: got %s, want %d with %s", method, path, got, status, want)
			}
		}
	}
	await("GET", "/health", 200, `"status":"starting","reason":"this node is not in a cluster yet`)
	await("HEAD", "/health", 200, "")
	await("GET", "/metrics", 200, "kalam_node_starting 1")
	await("GET", "/ready", 503, `"not_ready"`)
	await("POST", "/v1/sql", 503, "the node is starting: this node is not in a cluster yet")
	conn, err := net.Dial("tcp", kafka)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	start("2")
	await("POST", "/v1/sql", 200, "[[42]]")
	await("GET", "/health", 200, `{"status":"ok"}`)
	await("GET", "/metrics", 200, "kalam_node_starting 0")

	// The Kafka connection has waited for the start, and its ApiVersions request is answered.
	conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff}); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(conn, make([]byte, 8)); err != nil {
		t.Errorf("the Kafka connection was closed: %v", err)
	}
}
