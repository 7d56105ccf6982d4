package server

import (
	"log/slog"
	"testing"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/config"
)

// A node that some Raft groups have removed would check privileges against stale rows.
func TestLeavingNodeServesNoClients(t *testing.T) {
	t.Parallel()
	c, err := config.Load(config.Sources{Flags: map[string]any{"server.data": t.TempDir(), "server.http": "127.0.0.1:0", "server.kafka": "127.0.0.1:0"}})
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
	s.core.log.MarkLeaving()
	s.doors.Wait() // returns when all client listeners are closed
	if _, err := s.core.log.Barrier(t.Context()); err != nil {
		t.Errorf("Raft has stopped: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
