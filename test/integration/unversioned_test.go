package integration

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/test/fixture"
)

func wantUnversioned(t *testing.T, dir string) {
	t.Helper()
	if unversioned, err := datadir.IsUnversioned(vfs.Default, dir); err != nil || !unversioned {
		t.Errorf("the earlier release cannot use the directory any more: %v", err)
	}
}

func TestVerifyDoesNotUpgrade(t *testing.T) {
	t.Parallel()
	dir := fixture.Unpack(t, "compressed-records")
	if out, errs, code := command(t, "", "verify", "--data", dir); code != 0 || !strings.Contains(out, "not upgraded") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	wantUnversioned(t, dir)
}

func TestVerifyNamesAServerThatIsTooOld(t *testing.T) {
	t.Parallel()
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"error": {"code": "bad_request", "message": "the body ends before its JSON object does"}}`)
			return
		}
		fmt.Fprint(w, "{}")
	}))
	defer old.Close()
	if _, errs, code := command(t, "", "verify", "--url", old.URL); code != 1 || !strings.Contains(errs, "earlier release") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

// A node that only meets a release without feature versions names it, and leaves its directory as
// that release needs it.
func TestUpgradeBesideAReleaseWithoutVersions(t *testing.T) {
	t.Parallel()
	address := fixture.FreeAddress(t)
	listen := func() net.Listener {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	old := fixture.ServeAsOldRelease(t, address)
	defer old.Close()
	c := testConfig(fixture.Unpack(t, "compressed-records"))
	c.Server.HTTP, c.Cluster.Peers = fixture.FreeAddress(t), []string{"1=" + fixture.FreeAddress(t), "2=" + address}

	s := &served{t: t, url: "http://" + c.Server.HTTP, output: new(output)}
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	serving.Go(func() { s.err = kalamProgram.Serve(ctx, c, s.output, nil) })
	const refusal = "node-2 runs a release without feature versions"
	s.until("the log names the old node", func() bool { return strings.Contains(s.output.String(), refusal) })
	s.until("/ready names the old node", func() bool {
		return strings.Contains(s.body(http.MethodGet, "/ready", ""), "can still use the data directory; "+refusal)
	})
	wantUnversioned(t, c.Server.Data)

	old.Close()
	upgraded, err := peer.Open(peer.Options{Listener: listen(), Self: datadir.TargetOf(2), Book: peer.NewBook()})
	if err != nil {
		t.Fatal(err)
	}
	defer upgraded.Close()
	s.until("the node starts", func() bool { return strings.Contains(s.output.String(), "kalam ready") })
	if identity, err := os.ReadFile(filepath.Join(c.Server.Data, "node")); err != nil || !strings.HasPrefix(string(identity), "kalam node 2 ") {
		t.Errorf("older releases would not refuse %q: %v", identity, err)
	}
}
