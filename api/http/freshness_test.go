package http

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/service/auth"
)

// pausedFold applies nothing while paused is locked.
type pausedFold struct {
	*materializer.Materializer
	paused sync.Mutex
}

func (f *pausedFold) Begin() log.Step {
	f.paused.Lock()
	defer f.paused.Unlock()
	return f.Materializer.Begin()
}

// newPair starts a two-node cluster. fold belongs to the second node.
func newPair(t *testing.T) (first, second *stack, fold *pausedFold) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	book, dirs := peer.NewBook(), []string{t.TempDir(), t.TempDir()}
	states, logs, errs := make([]*materializer.Materializer, 2), make([]*log.Log, 2), make([]error, 2)
	var wg sync.WaitGroup
	for i, dir := range dirs {
		node := log.NodeID(i + 1)
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		must(t, err)
		book.Set(datadir.TargetOf(node), listener.Addr().String())
		network, err := peer.Open(peer.Options{Listener: listener, Self: datadir.TargetOf(node), Book: book})
		must(t, err)
		t.Cleanup(func() { network.Close() })
		states[i], err = materializer.New(materializer.Options{Backend: func(before func() error) (storage.Backend, error) {
			return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: before})
		}})
		must(t, err)
		fold = &pausedFold{Materializer: states[i]}
		o := log.Options{
			Dir: dir, Fold: fold, Logger: slog.New(slog.DiscardHandler), Identity: datadir.FirstIdentity(node, 1, 2), Network: network,
		}
		wg.Go(func() { logs[i], errs[i] = log.Open(ctx, o) })
	}
	wg.Wait()
	must(t, errors.Join(errs...))
	t.Cleanup(func() {
		for i, l := range logs {
			wg.Go(func() { errs[i] = l.Close() })
		}
		wg.Wait()
		must(t, errors.Join(errs...))
	})
	return stackOver(t, dirs[0], logs[0], states[0], 1, RequestLimits{}),
		stackOver(t, dirs[1], logs[1], states[1], 2, RequestLimits{}), fold
}

// The callers authenticated on a node that had not yet applied the revocation of their privileges.
func TestChangesOnALaggingNodeGoByTheNewestRights(t *testing.T) {
	t.Parallel()
	first, lagging, fold := newPair(t)
	first.sql(`CREATE TABLE t (id INT PRIMARY KEY); CREATE USER ann; GRANT INSERT ON t TO ann;
		CREATE USER demoted SUPERUSER; CREATE USER dropped SUPERUSER; CREATE USER stays SUPERUSER`)
	_, err := lagging.options.Log.Barrier(t.Context())
	must(t, err)
	callers := map[string]identity.Caller{}
	for _, name := range []string{"ann", "demoted", "dropped", "stays"} {
		callers[name], err = lagging.options.Auth.Renew(identity.Caller{Name: name})
		must(t, err)
	}
	type change struct {
		user, method, path, body string
		want                     int
	}
	send := func(ctx context.Context, c change) int {
		ctx = identity.NewContext(ctx, callers[c.user])
		w := httptest.NewRecorder()
		lagging.server.ServeHTTP(w, httptest.NewRequestWithContext(ctx, c.method, c.path, strings.NewReader(c.body)))
		return w.Code
	}
	const schema, level = `{"schema": "\"string\""}`, `{"compatibility": "NONE"}`
	changes := []change{
		{"ann", http.MethodPost, "/schema-registry/subjects/s/versions", schema, http.StatusForbidden},
		{"demoted", http.MethodPut, "/schema-registry/config", level, http.StatusForbidden},
		{"demoted", http.MethodDelete, "/schema-registry/subjects/s", "", http.StatusForbidden},
		{"demoted", http.MethodPost, "/v1/cluster/transfer", `{"node": 2}`, http.StatusForbidden},
		{"dropped", http.MethodPost, "/v1/cluster/remove", `{"node": 1}`, http.StatusUnauthorized},
		{"stays", http.MethodPut, "/schema-registry/config", level, http.StatusOK},
	}
	func() {
		fold.paused.Lock()
		defer fold.paused.Unlock()
		first.sql("REVOKE INSERT ON t FROM ann; ALTER USER demoted NOSUPERUSER; DROP USER dropped")
		for _, c := range changes[:len(changes)-1] {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			if status := send(ctx, c); status != http.StatusGatewayTimeout {
				t.Errorf("while the node lags, %+v: status %d", c, status)
			}
			cancel()
		}
		if status := send(t.Context(), change{user: "stays", method: http.MethodGet, path: "/schema-registry/config"}); status != http.StatusOK {
			t.Errorf("a read while the node lags: status %d", status)
		}
	}()
	for _, c := range changes {
		if status := send(t.Context(), c); status != c.want {
			t.Errorf("%+v: status %d", c, status)
		}
	}
}

// lateReader advances the clock by an hour before each read.
type lateReader struct {
	io.Reader
	clock *clock.Manual
}

func (r lateReader) Read(b []byte) (int, error) {
	r.clock.Move(time.Hour)
	return r.Reader.Read(b)
}

func TestSlowBodyDoesNotOutliveItsToken(t *testing.T) {
	t.Parallel()
	s, now := newStack(t, RequestLimits{}), clock.NewManual(time.Now())
	s.sql("CREATE USER ann")
	late := s.beside(t, func(o *Options) {
		var err error
		o.Clock = now
		o.Auth, err = auth.New(auth.Options{Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Clock: now})
		must(t, err)
	})
	for expires, want := range map[string]int{"30 minutes": http.StatusUnauthorized, "30 days": http.StatusOK} {
		now.Move(time.Since(now.Now()))
		token := s.sql("CREATE TOKEN 't' FOR ann WITH (expires = '" + expires + "')").Results[0].Rows[0][0]
		body := lateReader{strings.NewReader(`{"sql": "SELECT 1"}`), now}
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/sql", body), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+strings.Trim(string(token), `"`))
		if late.server.ServeHTTP(w, r); w.Code != want {
			t.Errorf("a token for %s: status %d, %s", expires, w.Code, w.Body)
		}
	}
}
