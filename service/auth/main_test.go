package auth

import (
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

func TestMain(m *testing.M) {
	credential.WeakenForTests()
	m.Run()
}

// rig is a state with users, and a clock that the test moves.
type rig struct {
	t       testing.TB
	options Options

	mu  sync.Mutex
	now time.Time
}

// newRig opens a state in which the user ann has the password secret.
func newRig(t testing.TB) *rig {
	t.Helper()
	dir := t.TempDir()
	m, err := materializer.New(materializer.Options{Backend: func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: before})
	}})
	must(t, err)
	l, err := log.Open(t.Context(), log.Options{Dir: dir, Fold: m, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	r := &rig{t: t, now: time.UnixMicro(1_800_000_000_000_000)}
	r.options = Options{Log: l, Materializer: m, Writer: materializer.NewWriter(l), Clock: r}
	r.put(catalog.SystemRoles, &rights.Role{Name: "ann", CanLogin: true})
	r.password("ann", "secret")
	return r
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Now implements clock.Clock.
func (r *rig) Now() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now
}

func (r *rig) pass(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = r.now.Add(d)
}

// service returns a Service over the state, with other options.
func (r *rig) service(change func(*Options)) *Service {
	r.t.Helper()
	o := r.options
	if change != nil {
		change(&o)
	}
	s, err := New(o)
	must(r.t, err)
	return s
}

// put writes a row of a system table.
func (r *rig) put(table log.TableID, of interface{ Row() ([]datum.Value, error) }) {
	r.t.Helper()
	row, err := of.Row()
	must(r.t, err)
	r.write(table, row...)
}

func (r *rig) password(name, password string) {
	r.t.Helper()
	r.write(catalog.SystemCredentials, datum.TextOf(passwordKind), datum.TextOf(name), datum.TextOf(credential.HashPassword(password)))
}

func (r *rig) write(table log.TableID, row ...datum.Value) {
	r.t.Helper()
	m, err := r.options.Materializer.Catalog().TableByID(table).RowMutation(mutation.Upsert, row)
	must(r.t, err)
	r.propose(m)
}

// remove deletes the row with a key of texts.
func (r *rig) remove(table log.TableID, key ...string) {
	r.t.Helper()
	var values []datum.Value
	for _, k := range key {
		values = append(values, datum.TextOf(k))
	}
	m, err := r.options.Materializer.Catalog().TableByID(table).KeyMutation(mutation.Remove, values)
	must(r.t, err)
	r.propose(m)
}

func (r *rig) propose(m mutation.Mutation) {
	r.t.Helper()
	receipt, err := r.options.Writer.Write(r.t.Context(), &mutation.Batch{Caller: identity.Root.Name, Mutations: []mutation.Mutation{m}})
	must(r.t, err)
	must(r.t, r.options.Log.Wait(r.t.Context(), receipt.Position))
}
