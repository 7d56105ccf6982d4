package follow

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/process"
)

const (
	// patience bounds each wait for a server. It allows for a busy machine.
	patience = 90 * time.Second

	migrationsPerRound = 7
	pollInterval       = 200 * time.Millisecond
)

// rig is a Kalam server that follows the publication p of a source as the subscription s. Only the
// goroutine of the test calls its methods.
type rig struct {
	t       *testing.T
	random  *rand.Rand
	journal *journal

	source   *source
	control  *session // the tester's own session in the source
	migrator *migrator
	writers  []*writer

	options process.Options
	kalam   *process.Server
	marker  int // the last value written to the table marker
}

func newRig(t *testing.T, c combination, random *rand.Rand) *rig {
	t.Helper()
	r := &rig{t: t, random: random, journal: newJournal(t)}
	r.options = process.Options{Binary: os.Getenv("KALAM_BINARY"), Data: t.TempDir(), Log: r.journal}
	r.source = startSource(t, c.programs, r.journal)
	r.control = r.source.session("tester")
	r.migrator = newMigrator(t, r.source.session("migrator"), c, fork(random))
	for lane := 1; lane < lanes; lane++ {
		r.writers = append(r.writers, newWriter(r.source.session(fmt.Sprint("writer ", lane)), lane, fork(random)))
	}
	r.migrator.createSchema()
	r.must(r.migrator.err)
	if c.trigger {
		r.installTrigger()
	}
	watchLocks(t, r.source.session("monitor"))

	r.startKalam()
	t.Cleanup(func() { r.kalam.Kill() })
	_, err := r.ask(`CREATE SUBSCRIPTION s CONNECTION '` + r.source.URL() + ` user=follower' PUBLICATION p`)
	r.must(err)
	r.createDependents()
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) installTrigger() {
	script, err := exec.CommandContext(r.t.Context(), r.options.Binary, "subscription-trigger").Output()
	if err != nil {
		r.t.Fatalf("kalam subscription-trigger: %v", err)
	}
	r.control.query(string(script))
	r.must(r.control.err)
}

func (r *rig) startKalam() {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	server, err := process.Start(ctx, r.options)
	r.must(err)
	r.kalam = server
}

func (r *rig) killKalam() {
	r.journal.note("tester", "-- Kalam is killed")
	r.kalam.Kill()
	r.startKalam()
}

func (r *rig) crashSource() {
	r.journal.note("tester", "-- PostgreSQL is killed")
	r.source.crash()
	r.control.finish()
}

// ask runs statements in a new session of Kalam, and returns the result of the last one.
func (r *rig) ask(sql string) (result, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	return queryOnce(ctx, "postgresql://root@"+r.kalam.Postgres+"/kalam?sslmode=disable", sql)
}

// runRound runs migrations and writes concurrently, and calls kill during one of the migrations.
func (r *rig) runRound(kill func()) {
	ctx, stop := context.WithCancel(r.t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for _, w := range r.writers {
		workers.Go(func() { w.run(ctx) })
	}

	fatal, slow := r.random.IntN(migrationsPerRound), r.random.IntN(migrationsPerRound)
	delay := time.Duration(r.random.IntN(400)) * time.Millisecond
	due := make(chan struct{})
	workers.Go(func() {
		defer stop()
		for i := 0; i < migrationsPerRound && ctx.Err() == nil; i++ {
			if i == fatal && *withKills {
				time.AfterFunc(delay, func() { close(due) })
			}
			r.migrator.migrate(i == slow)
		}
		time.Sleep(delay)
	})
	for {
		select {
		case <-due:
			due = nil
			kill()
		case <-time.After(pollInterval):
			r.isCurrent() // it fails the test if a table has stopped
		case <-ctx.Done():
			return
		}
	}
}
