package follow

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
	"time"
)

// kind is a kind of migration step.
type kind struct {
	name    string
	accepts func(table) bool
	run     func(*migrator, table)
	alone   bool // it cannot run in a transaction
}

// migrator runs random migrations, and writes between their steps.
type migrator struct {
	*writer
	combination
	seeds *rand.Rand // gives each migration its own generator, so that a crash does not change the later ones

	kinds  []kind
	deck   []kind // the kinds that remain before any is repeated
	serial int    // the number in the last new name
	atomic bool   // the current step must not commit
}

func newMigrator(t *testing.T, s *session, c combination, random *rand.Rand) *migrator {
	t.Helper()
	only, err := regexp.Compile(*onlyMigrations)
	if err != nil {
		t.Fatal(err)
	}
	kinds := slices.Concat(columnKinds, keyKinds, enumKinds, partitionKinds, tableKinds, publicationKinds(c))
	kinds = slices.DeleteFunc(kinds, func(k kind) bool { return !only.MatchString(k.name) })
	if len(kinds) == 0 {
		t.Skip("no kind of migration matches")
	}
	return &migrator{writer: newWriter(s, 0, fork(random)), combination: c, seeds: random, kinds: kinds}
}

// migrate runs one migration. A slow one sleeps between two steps, while it holds its locks.
func (m *migrator) migrate(slow bool) {
	m.random = fork(m.seeds)
	count := pick(m.random, 1, 1, 2, 3, 4)
	if slow {
		count = max(count, 2)
	}
	var together, alone []kind
	for range count {
		if k := m.draw(); k.alone {
			alone = append(alone, k)
		} else {
			together = append(together, k)
		}
	}
	time.Sleep(time.Duration(m.random.IntN(500)) * time.Millisecond)
	m.finish()
	if len(together) > 0 {
		m.transaction(together, slow)
	}
	for _, k := range alone {
		m.step(k, "")
	}
	m.finish(uniqueViolation, deadlockDetected)
}

func (m *migrator) draw() kind {
	if len(m.deck) == 0 {
		m.deck = slices.Clone(m.kinds)
		m.seeds.Shuffle(len(m.deck), func(i, j int) { m.deck[i], m.deck[j] = m.deck[j], m.deck[i] })
	}
	k := m.deck[0]
	m.deck = m.deck[1:]
	return k
}

func (m *migrator) transaction(steps []kind, slow bool) {
	m.exec("BEGIN; SET LOCAL synchronous_commit = %s", pick(m.random, "on", "on", "off"))
	last := ""
	for i, k := range steps {
		savepoint := m.random.IntN(4) == 0
		m.atomic = savepoint || len(steps) > 1
		if savepoint {
			m.exec("SAVEPOINT step")
		}
		last = m.step(k, last)
		if savepoint {
			m.exec("%s step", pick(m.random, "RELEASE", "RELEASE", "ROLLBACK TO"))
		}
		if slow && i == 0 {
			m.exec("SELECT pg_sleep(%.1f)", 1.2+m.random.Float64())
		}
	}
	if m.random.IntN(15) == 0 {
		m.exec("ROLLBACK")
		return
	}
	m.exec("COMMIT")
}

// step applies a kind to a table that it accepts, often to the preferred one, and returns its name.
func (m *migrator) step(k kind, preferred string) string {
	candidates := slices.DeleteFunc(m.tables(), func(t table) bool { return !k.accepts(t) })
	if len(candidates) == 0 {
		return preferred
	}
	t := pick(m.random, candidates...)
	same := slices.IndexFunc(candidates, func(t table) bool { return t.Name == preferred })
	if same >= 0 && m.random.IntN(2) == 0 {
		t = candidates[same]
	}
	m.source.journal.note(m.name, "-- "+k.name)
	m.maybeWrite(t.Name)
	k.run(m, t)
	m.maybeWrite(t.Name)
	return t.Name
}

func (m *migrator) maybeWrite(name string) {
	if m.random.IntN(2) == 0 {
		m.write(m.table(name))
	}
}

// maybeCommit sometimes divides a step into two transactions. A crash can then omit the second.
func (m *migrator) maybeCommit() {
	if !m.atomic && m.random.IntN(2) == 0 {
		m.exec("COMMIT")
		time.Sleep(time.Duration(m.random.IntN(300)) * time.Millisecond)
		m.exec("BEGIN")
	}
}

func (m *migrator) alter(t table, format string, args ...any) {
	m.exec("ALTER TABLE %s %s", t.Name, fmt.Sprintf(format, args...))
}

func (m *migrator) newName(prefix string) string {
	m.serial++
	return fmt.Sprintf("%s_%d", prefix, m.serial)
}
