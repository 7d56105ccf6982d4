package ws

import (
	"encoding/json"
	"log/slog"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// TestPlainRequests checks that the fast path decodes typical requests like encoding/json, and
// falls back to it for all others.
func TestPlainRequests(t *testing.T) {
	t.Parallel()
	for text, plain := range map[string]bool{
		`{"type":"rows","id":"1","namespace":"a","table":"t","mode":"upsert","idempotency_key":"k","body":[{"a":"\u00e4","b":[1]}]}`: true,
		` {"type":"row","id":"1","table":"t","key":"1"}`:  false,
		`{ "type" : "row", "id" : "ä", "key" : "a%2Fb" }`: true,
		`{"type":"row","id":"1","id":"2"}`:                true,
		`{"type":"row","id":"1","at_least":"1:2"}`:        false,
		`{"type":"row","id":"a\n","key":"1"}`:             false,
		`{"Type":"row","id":"1"}`:                         false,
		`{"type":"row","id":7}`:                           false,
		`{"type":"row","id":null}`:                        false,
		`{"type":"row","id":""}`:                          false,
		`{"type":"sql","id":"1","body":{"sql":""}}`:       false,
		`{"type":"rows","id":"1","body":[{"a":01}]}`:      false,
		`{"type":"rows","id":"1","body":[]}{}`:            false,
		"{\"type\":\"row\",\"id\":\"\xff\"}":              false,
		``:                                                false,
	} {
		var got, want wire.SocketRequest
		if parseSimpleRequest([]byte(text), &got) != plain {
			t.Errorf("%s is not plain: %t", text, plain)
		}
		if err := json.Unmarshal([]byte(text), &want); plain && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("%s: %+v, not %+v, %v", text, got, want, err)
		}
	}
}

// Requests may arrive on a WebSocket after its caller becomes invalid and before it is closed.
func TestLateSocketRequestsAreUnauthorized(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, err := materializer.New(materializer.Options{Backend: func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: before})
	}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := log.Open(t.Context(), log.Options{Dir: dir, Fold: m, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	watcher := callers.New(m, clock.System{})
	defer watcher.Close()
	caller := watcher.Watch(identity.Caller{Name: "ann", Login: identity.Login{Foreign: true, Expires: 1}})
	defer caller.Close()
	k := &socket{caller: caller}
	denied := identity.Require(identity.WithSource(t.Context(), caller), identity.Subscribe)
	if got := string(k.refusal("1", denied)); !strings.Contains(got, `"status":401`) {
		t.Errorf("a request gets %s", got)
	}
	if got := string(k.queryRefusal("1", denied)); !strings.Contains(got, `"event":"error"`) || !strings.Contains(got, "expired") {
		t.Errorf("a live query gets %s", got)
	}
}

func TestUnknownMemberOfAMessage(t *testing.T) {
	t.Parallel()
	if _, err := parseSocketRequest([]byte(`{"type":"sql","id":"1","boddy":{}}`)); !problem.Is(err, problem.BadJSON) || problem.As(err).Hint != "did you mean body?" {
		t.Errorf("a message: %+v", err)
	}
}
