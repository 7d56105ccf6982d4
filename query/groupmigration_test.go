package query

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

const (
	farSetup = `
		CREATE SCHEMA far WITH (group = 2); CREATE TABLE far.t (id INT PRIMARY KEY, n INT); INSERT INTO far.t VALUES (1, 10), (2, 20), (3, 30)
		CREATE TABLE far.gone (id INT PRIMARY KEY)`
	farMigration = `
		BEGIN; ALTER TABLE far.t ADD x TEXT; UPDATE far.t SET x = 'n' || n; ALTER TABLE far.t ALTER x SET NOT NULL, ADD UNIQUE (x)
		CREATE TABLE far.u (id INT PRIMARY KEY REFERENCES far.t); INSERT INTO far.u SELECT id FROM far.t
		DROP TABLE far.gone; CREATE VIEW far.v AS SELECT x FROM far.t JOIN far.u USING (id)`
	farTemporary = `
		pg: CREATE TEMP TABLE seen (id INT PRIMARY KEY); INSERT INTO seen SELECT id FROM far.t`
	beforeFarMigration = `
		SELECT * FROM far.t ORDER BY id => 1 | 10; 2 | 20; 3 | 30
		SELECT count(*) FROM far.gone => 0
		TABLE far.u => unknown_table
		TABLE far.v => unknown_table`
	afterFarMigration = `
		SELECT * FROM far.v ORDER BY x => n10; n20; n30
		INSERT INTO far.t VALUES (4, 40, 'n10') => duplicate_key
		DELETE FROM far.t WHERE id = 1 => foreign_key_violation
		TABLE far.gone => unknown_table`
)

// inMemoryAndOnDisk runs a test with the number of rows above which a transaction is large.
func inMemoryAndOnDisk(t *testing.T, test func(t *testing.T, spillRows int)) {
	t.Run("small", func(t *testing.T) { test(t, 0) })
	t.Run("large", func(t *testing.T) { test(t, 2) })
}

// interruptedLog calls a function before each proposal, which fails with its error.
type interruptedLog struct {
	*log.Log
	before atomic.Pointer[func(log.GroupID, *mutation.Batch) error]
}

func (l *interruptedLog) ProposeTo(ctx context.Context, g log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error) {
	if before := l.before.Load(); before != nil {
		b, err := mutation.DecodeBatch(batch)
		if err == nil {
			err = (*before)(g, b)
		}
		if err != nil {
			return log.Receipt{}, err
		}
	}
	return l.Log.ProposeTo(ctx, g, batch, o)
}

func (l *interruptedLog) interrupt(before func(log.GroupID, *mutation.Batch) error) {
	l.before.Store(&before)
}

// openFar opens a stack with farSetup.
func openFar(t *testing.T, spillRows int) (*stack, *interruptedLog) {
	s := openGroups(t, 2)
	s.must(s.Close())
	l := &interruptedLog{Log: s.log}
	s.writer = s.state.Writer(l)
	s.openEngine()
	s.definitions.PlaceBySchema, s.definitions.Undo.Period = true, time.Hour
	s.runAsRoot(farSetup)
	s.writes.SpillRows = spillRows
	return s, l
}

func (s *stack) runAsRoot(lines string) {
	s.Helper()
	m := &migrator{s, s.OpenSession(), "root"}
	defer m.session.Close(context.Background())
	m.script(lines)
}

func TestMigrationInAnotherGroup(t *testing.T) {
	inMemoryAndOnDisk(t, func(t *testing.T, spillRows int) {
		s, _ := openFar(t, spillRows)
		a, other := s.migrator("root"), s.migrator("root")
		a.script(farMigration + farTemporary)
		other.script(beforeFarMigration)
		a.script("ROLLBACK" + beforeFarMigration + farMigration + farTemporary + "\nCOMMIT\npg: SELECT sum(id) FROM seen => 6")
		other.script(afterFarMigration)
		if outdated := s.state.OutdatedGroups(); outdated != 0 {
			t.Errorf("%s lacks a definition", outdated)
		}
		a.script(`
			DROP VIEW far.v; ALTER TABLE far.t ALTER n TYPE TEXT USING n || '!'
			pg: ALTER TABLE far.t ADD twice INT GENERATED ALWAYS AS (id * 2) STORED
			SELECT n, twice FROM far.t WHERE id = 2 => 20! | 4
			ALTER TABLE far.t DROP n; UNDROP COLUMN n FROM far.t
			SELECT n FROM far.t WHERE id = 3 => 30!
			CREATE TABLE far.s (id SERIAL PRIMARY KEY, n INT); INSERT INTO far.s (n) VALUES (1), (2), (3); TRUNCATE far.s RESTART IDENTITY
			INSERT INTO far.s (n) VALUES (7) RETURNING id => 1
			pg: BEGIN; ALTER TABLE far.s DROP CONSTRAINT s_pkey; INSERT INTO far.s VALUES (1, 8); ALTER TABLE far.s ADD PRIMARY KEY (n); COMMIT
			SELECT id FROM far.s WHERE n = 8 => 1
			BEGIN; ALTER TABLE far.s ADD CHECK (n > 0); COMMIT; INSERT INTO far.s VALUES (5, 0) => check_violation
			BEGIN; ALTER TABLE far.s ADD a INT; UPDATE far.s SET a = 1; ALTER TABLE far.s ADD b INT; DROP TABLE far.s; COMMIT
			UNDROP TABLE far.s; SELECT sum(a) FROM far.s => 2
			BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM far.t WHERE id > 2 => 1
			ALTER TABLE far.s ADD c INT; UPDATE far.s SET c = 2; COMMIT; SELECT sum(c) FROM far.s => 4`)
	})
}

func TestTemporaryTablesWithAnotherGroup(t *testing.T) {
	inMemoryAndOnDisk(t, func(t *testing.T, spillRows int) {
		s, _ := openFar(t, spillRows)
		s.migrator("root").script(`
			pg: CREATE TABLE near (id INT PRIMARY KEY); CREATE TEMP TABLE w (id INT PRIMARY KEY, n INT UNIQUE); INSERT INTO w VALUES (9, 9)
			pg: BEGIN; INSERT INTO w SELECT * FROM far.t
			pg: SAVEPOINT s; INSERT INTO near VALUES (1)
			!pg: INSERT INTO far.t VALUES (4, 40) => not_atomic
			pg: ROLLBACK TO s; UPDATE far.t SET n = n + 1
			!pg: INSERT INTO w VALUES (8, 9) => duplicate_key
			!pg: INSERT INTO near VALUES (1) => not_atomic
			pg: DELETE FROM w WHERE id = 9; CREATE TEMP TABLE more AS SELECT id FROM far.t; COMMIT
			pg: SELECT sum(w.n), sum(t.n) FROM w JOIN far.t USING (id) JOIN more USING (id) => 60 | 63
			pg: SELECT count(*) FROM w => 3
			pg: BEGIN; INSERT INTO far.t VALUES (4, 40); INSERT INTO w VALUES (1, 1); COMMIT => duplicate_key
			pg: ROLLBACK; SELECT count(*) FROM far.t => 3
			pg: BEGIN; INSERT INTO w VALUES (4, 4); INSERT INTO far.t VALUES (1, 1); COMMIT => duplicate_key
			pg: ROLLBACK; SELECT count(*) FROM w => 3
			pg: BEGIN; SELECT n FROM far.t WHERE id = 1 FOR UPDATE => 11
			pg: UPDATE w SET n = n + 100; COMMIT; SELECT min(n) FROM w => 110`)
		if s.state.Migrations().Verdict(2) != "" {
			t.Error("temporary objects have frozen the catalog")
		}
	})
}

func TestMigrationInAnotherGroupNeedsItsFeatureVersion(t *testing.T) {
	openAt(t, 2, nil, feature.Connectors).migrator("root").script(farSetup + `
		BEGIN; ALTER TABLE far.t ADD x TEXT
		!UPDATE far.t SET x = 'a' => not_atomic
		!ALTER TABLE far.t ADD CHECK (n > 0) => not_atomic
		COMMIT; ALTER TABLE far.t ADD UNIQUE (n); INSERT INTO far.t VALUES (4, 10) => duplicate_key`)
}

// decides reports whether a batch has the verdict that commits a migration, and finishes whether it completes one.
func decides(g log.GroupID, b *mutation.Batch) bool {
	return g == 2 && len(b.Mutations) > 2 && changesTable(b, catalog.SystemMigrations)
}

func finishes(g log.GroupID, b *mutation.Batch) bool {
	return g == 1 && changesTable(b, catalog.SystemTables)
}

func changesTable(b *mutation.Batch, id log.TableID) bool {
	for _, m := range b.Mutations {
		if m.Partition.Table == id && m.Op != mutation.Check {
			return true
		}
	}
	return false
}

// reopen restarts the node, and waits until it has settled what was interrupted.
func (s *stack) reopen() {
	s.must(s.Close())
	s.must(s.log.Close())
	s.openLog(2)
	s.openEngine()
	s.must(s.state.Migrations().AwaitEnd(s.Context()))
	for _, r := range s.state.UnfinishedLarge() {
		s.must(s.state.AwaitLargeEnd(s.Context(), r.ID))
	}
}

var errStopped = problem.New(problem.ShuttingDown, "the test has stopped the node")

func TestCrashAtEachStepOfAMigration(t *testing.T) {
	suite.Long(t)
	inMemoryAndOnDisk(t, func(t *testing.T, spillRows int) {
		outcomes := map[string]bool{}
		for steps, completed := int64(0), false; !completed; steps++ {
			t.Run(strconv.FormatInt(steps, 10), func(t *testing.T) {
				s, l := openFar(t, spillRows)
				a := &migrator{s, s.OpenSession(), "root"}
				a.script(farMigration + farTemporary)
				var proposed atomic.Int64
				var decided atomic.Bool
				l.interrupt(func(g log.GroupID, b *mutation.Batch) error {
					if proposed.Add(1) > steps {
						return errStopped
					}
					decided.CompareAndSwap(false, decides(g, b))
					return nil
				})
				answer := a.answer("COMMIT")
				completed = answer == "" || t.Failed()
				if !completed && strings.HasPrefix(answer, "timeout") != decided.Load() {
					t.Errorf("decided is %t, but COMMIT answers %s", decided.Load(), answer)
				}
				pending, _ := s.state.Migrations().Pending()
				outcomes[fmt.Sprint(pending != nil, decided.Load())] = true
				a.session.Close(context.Background())
				if s.reopen(); !decided.Load() {
					s.runAsRoot(beforeFarMigration + farMigration + "\nCOMMIT")
				}
				s.runAsRoot(afterFarMigration)
			})
		}
		if len(outcomes) != 4 {
			t.Errorf("the crashes have left only these states of pending and decided: %v", outcomes)
		}
	})
}

// Another node takes a migration for abandoned while it is being committed.
func TestMigrationIsTakenOver(t *testing.T) {
	for _, c := range []struct {
		name              string
		at                func(log.GroupID, *mutation.Batch) bool
		more, answer, end string
	}{
		{"undecided", decides, "", " => serialization_failure", beforeFarMigration + farMigration + "\nCOMMIT"},
		{"decided", finishes, "", "", afterFarMigration},
		{"temporary", finishes, farTemporary, " => timeout", afterFarMigration},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, l := openFar(t, 0)
			a := s.migrator("root")
			a.script(farMigration + c.more)
			l.interrupt(func(g log.GroupID, b *mutation.Batch) (err error) {
				if c.at(g, b) {
					l.before.Store(nil)
					_, err = s.state.Writer(s.log).SettleLarge(t.Context())
				}
				return err
			})
			a.script("COMMIT" + c.answer)
			s.runAsRoot(c.end)
		})
	}
}

// A leader applies an entry, and is deposed before it replies.
func TestMigrationWithLostReplies(t *testing.T) {
	inMemoryAndOnDisk(t, func(t *testing.T, spillRows int) {
		s, l := openFar(t, spillRows)
		a := s.migrator("root")
		a.script(farMigration + farTemporary)
		var lost sync.Map
		l.interrupt(func(g log.GroupID, b *mutation.Batch) error {
			if _, repeated := lost.LoadOrStore(b.IdempotencyKey, nil); repeated || b.IdempotencyKey == "" {
				return nil
			}
			if _, err := s.log.ProposeTo(t.Context(), g, mutation.EncodeBatch(b), log.ProposeOptions{}); err != nil {
				return err
			}
			return problem.New(problem.Timeout, "the leader has changed")
		})
		a.script("COMMIT\npg: SELECT sum(id) FROM seen => 6" + afterFarMigration)
	})
}

func TestHalfAppliedMigrationDelaysOthers(t *testing.T) {
	s, l := openFar(t, 0)
	a := s.migrator("root")
	a.script(farMigration)
	var others sync.WaitGroup
	var proposals atomic.Int64
	rejected := make(chan struct{})
	l.interrupt(func(g log.GroupID, b *mutation.Batch) error {
		switch {
		case decides(g, b):
			others.Go(func() { s.runAsRoot("CREATE ROLE late") })
			<-rejected
		case changesTable(b, catalog.SystemRoles) && proposals.Add(1) == 1:
			defer close(rejected)
			_, err := s.log.ProposeTo(t.Context(), g, mutation.EncodeBatch(b), log.ProposeOptions{})
			if s.state.Catalog().Rights().Role("late") != nil {
				t.Error("the frozen catalog has changed")
			}
			return err
		case finishes(g, b):
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			if err := s.policies.AwaitAccess(ended, new(identity.Root)); err == nil {
				t.Error("a reader does not wait for the second half")
			}
		}
		return nil
	})
	a.script("COMMIT")
	others.Wait()
	a.script("DROP ROLE late" + afterFarMigration)
}

func TestRejectedMigrationKeepsItsTables(t *testing.T) {
	s, l := openFar(t, 0)
	a := &migrator{s, s.OpenSession(), "root"}
	a.script("BEGIN; ALTER TABLE far.t ADD x TEXT; UPDATE far.t SET x = 'n' || n")
	l.interrupt(func(g log.GroupID, b *mutation.Batch) error {
		if finishes(g, b) {
			return errStopped
		}
		return nil
	})
	a.script("COMMIT => timeout")
	a.session.Close(context.Background())

	pending, _ := s.state.Migrations().Pending()
	forged, c := *pending, s.state.Catalog()
	stored, err := mutation.DecodeBatch(forged.Changes)
	s.must(err)
	stored.Mutations = append(stored.Mutations, catalog.ExpectEnd(log.Partition{Table: catalog.SystemTables}, 1<<40))
	forged.Changes = mutation.EncodeBatch(stored)
	remove, err := forged.Remove(c, log.Part{})
	s.must(err)
	prepare, err := forged.Prepare(c)
	s.cutOff(append(remove, prepare), err)

	s.reopen()
	s.runAsRoot("ALTER TABLE far.t ADD y INT DEFAULT 1; SELECT x, y FROM far.t WHERE id = 1 => n10 | 1")
}
