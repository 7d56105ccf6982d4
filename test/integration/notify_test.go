package integration

import (
	"net"
	"path/filepath"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/fixture"
)

// The service manager learns when a server takes requests, and when it begins to end.
func TestServiceManagerIsTold(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	if err := manager.SetReadDeadline(time.Now().Add(fixture.Patience)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("NOTIFY_SOCKET", socket)
	s := start(t, testConfig(t.TempDir()))
	s.stop()
	message := make([]byte, 100)
	for _, want := range []string{"READY=1", "STOPPING=1"} {
		if n, err := manager.Read(message); err != nil || string(message[:n]) != want {
			t.Errorf("the service manager hears %q, %v, want %s", message[:n], err, want)
		}
	}
}
