package server

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
)

// A node that some Raft groups have removed would check privileges against stale rows.
func TestLeavingNodeServesNoClients(t *testing.T) {
	t.Parallel()
	c, err := config.Load(config.Sources{Flags: map[string]any{"server.data": t.TempDir(), "server.http": "127.0.0.1:0", "server.kafka": "127.0.0.1:0", "server.postgres": ""}})
	if err != nil {
		t.Fatal(err)
	}
	strategies, err := shard.NewRegistry(c.Sharding.HashShards)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Start(t.Context(), Options{Config: c, Strategies: strategies, Clock: clock.System{}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s.core.log.Membership().MarkLeaving()
	s.doors.Wait() // returns when the client interfaces have stopped
	for request, want := range map[string]string{
		"GET /health": `200 OK {"status":"leaving","reason":"this node is being removed`,
		"GET /ready":  leavingRefusal, "POST /v1/sql": leavingRefusal, "GET /v1/tables/default/t/rows/1": leavingRefusal,
	} {
		if got := ask(t, s, request); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", request, got)
		}
	}
	if _, err := s.core.log.Barrier(t.Context()); err != nil {
		t.Errorf("Raft has stopped: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if got := ask(t, s, "GET /health"); !strings.Contains(got, "refused") {
		t.Errorf("after Close: %s", got)
	}
}

const leavingRefusal = `503 Service Unavailable {"error":{"code":"not_ready","message":"the node is leaving: this node is being removed`

// ask returns the status and body of the response to "METHOD path", or the error.
func ask(t *testing.T, s *Server, request string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+s.HTTPAddr().String()+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		return err.Error()
	}
	return reply.Status + " " + string(body)
}
