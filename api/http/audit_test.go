package http

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/service/auth"
)

// obedient is a stub cluster on which every operation succeeds without effect.
type obedient struct{}

func (obedient) Status(context.Context) (wire.ClusterStatus, error)  { return wire.ClusterStatus{}, nil }
func (obedient) MoveGroup(context.Context, wire.ClusterChange) error { return nil }
func (obedient) Rebalance(context.Context, wire.ClusterChange) error { return nil }
func (obedient) AddGroups(context.Context, uint64, ...uint64) error  { return nil }
func (obedient) PauseExpiry(context.Context) error                   { return nil }
func (obedient) ResumeExpiry(context.Context) error                  { return nil }
func (obedient) Add(context.Context, wire.ClusterChange) error       { return nil }
func (obedient) Remove(context.Context, wire.ClusterChange) error    { return nil }
func (obedient) Replace(context.Context, wire.ClusterChange) error   { return nil }
func (obedient) Promote(context.Context, log.NodeID) error           { return nil }
func (obedient) Drain(context.Context, log.NodeID) error             { return nil }
func (obedient) Undrain(context.Context, log.NodeID) error           { return nil }
func (obedient) Transfer(context.Context, log.NodeID) error          { return nil }

// TestAuditLog changes the cluster and sends many invalid tokens, which must be aggregated into a
// few entries.
func TestAuditLog(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	entries := func() string {
		return string(s.try(`SELECT "user", action, object, outcome, detail FROM system.audit_log ORDER BY action, detail, "user"`).body)
	}
	o := audit.Options{Materializer: s.options.Materializer, Writer: s.options.Writer, Clock: clock.System{}, Logger: s.options.Logger, Pause: time.Hour}
	trail := audit.New(o)
	signIn, err := auth.New(auth.Options{Log: s.options.Log, Materializer: s.options.Materializer, Writer: s.options.Writer, Audit: trail, Open: true})
	must(t, err)
	audited := s.beside(t, func(o *Options) { o.Audit, o.Auth, o.Cluster = trail, signIn, obedient{} })
	if a := audited.do(http.MethodPost, "/v1/cluster/remove", strings.NewReader(`{"node":7}`)); a.status != http.StatusOK {
		t.Fatalf("%d, %s", a.status, a.body)
	}
	if got := entries(); !strings.Contains(got, `["root","CLUSTER REMOVE","node 7","done",null]`) {
		t.Errorf("the log has %s", got)
	}
	s.sql(`CREATE USER ann PASSWORD 'secret'`)
	const requests = 100
	for i := range requests {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, audited.url+"/v1/cluster", http.NoBody)
		must(t, err)
		r.Header.Set("Authorization", "Bearer kalam_none_such"+strings.Repeat("x", i))
		reply, err := http.DefaultClient.Do(r)
		must(t, err)
		must(t, reply.Body.Close())
		if reply.StatusCode != http.StatusUnauthorized {
			t.Fatalf("status %d", reply.StatusCode)
		}
	}
	must(t, trail.Close())
	got := entries()
	if n := strings.Count(got, audit.SignIn); n == 0 || n > 2 {
		t.Errorf("%d entries for one address: %s", n, got)
	}
	counted := 0
	for _, entry := range strings.Split(got, audit.SignIn)[1:] {
		times := 1 // unless the entry has a count
		_, _ = fmt.Sscanf(entry, `",null,"refused","%d times`, &times)
		counted += times
	}
	if counted != requests {
		t.Errorf("%d of %d requests are counted: %s", counted, requests, got)
	}
	if strings.Contains(got, "secret") || strings.Contains(got, "such") {
		t.Errorf("the log has a secret: %s", got)
	}
}
