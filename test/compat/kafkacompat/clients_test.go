package main

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/process"
)

// TestClientsByDefault checks that the Go clients and kcat can produce, create topics and consume
// in groups with their default settings. `make kafka-compat` covers the other clients and features.
func TestClientsByDefault(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // mostly for the first build
	defer cancel()
	dir := t.TempDir()
	binary := os.Getenv("KALAM_BINARY")
	if binary == "" {
		binary = filepath.Join(dir, "kalam")
		if err := compile(ctx, ".", "go", "build", "-o", binary, "kalamlog.dev/kalam/cmd/kalam"); err != nil {
			t.Fatal(err)
		}
	}
	clients, err := prepare(ctx, "testdata", "", dir)
	if err != nil {
		t.Fatal(err)
	}
	server, err := process.Start(ctx, process.Options{Binary: binary, Data: filepath.Join(dir, "data")})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Kill()
	b, err := dial(server.Kafka)
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	var busy sync.WaitGroup
	defer busy.Wait()
	for _, c := range clients {
		busy.Go(func() {
			for name, try := range map[string]func(context.Context, *trial) error{"defaults": defaults, "create": createByWriting} {
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				if err := try(ctx, &trial{client: c, broker: b, topic: name + "-" + c.name}); err != nil {
					t.Errorf("%s: %s: %v", c.name, name, err)
				}
				cancel()
			}
		})
	}
}

func TestRecordsArePrintedAsTheyAreRead(t *testing.T) {
	t.Parallel()
	r := numbered("t", "k", 2, 1)[1]
	r.Value = nil
	r.Timestamp = time.UnixMilli(5)
	want := record{"0", "0", "5", `"k-1"`, "-", "n=1"}
	if got := printed(r); got != want {
		t.Errorf("got %+v", got)
	}
	if got := want.withoutNull(); got.value != `""` || got.key != want.key {
		t.Errorf("without null: %+v", got)
	}
}
