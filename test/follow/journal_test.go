package follow

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// journal collects the statements of a run and Kalam's log, and prints them if the test fails. It is
// safe for concurrent use.
type journal struct {
	mu         sync.Mutex
	all        []string
	migrations []string // all, without the statements of the writers
	log        []byte
}

func newJournal(t *testing.T) *journal {
	t.Helper()
	j := &journal{}
	t.Cleanup(func() {
		if t.Failed() {
			j.print(t)
		}
	})
	return j
}

func (j *journal) note(who, sql string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	line := fmt.Sprintf("/* %s %s */ %s;", time.Now().Format("15:04:05.000"), who, sql)
	j.all = append(j.all, line)
	if !strings.HasPrefix(who, "writer") {
		j.migrations = append(j.migrations, fmt.Sprintf("%.240s", line))
	}
}

// Write receives Kalam's output.
func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.log = append(j.log, p...)
	return len(p), nil
}

// print shows the end of both records, and saves them in full.
func (j *journal) print(t *testing.T) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	t.Logf("the last migrations:\n%s", lastLines(j.migrations, 200))
	t.Logf("the end of Kalam's log:\n%s", lastLines(strings.Split(string(j.log), "\n"), 80))
	dir, err := os.MkdirTemp("", "kalam-follow-") //nolint:usetesting // the files outlive the test
	if err != nil {
		t.Error(err)
		return
	}
	for name, content := range map[string][]byte{"statements.sql": []byte(strings.Join(j.all, "\n")), "kalam.log": j.log} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Error(err)
		}
	}
	t.Logf("all statements, including the concurrent writes, and the whole log are in %s", dir)
}

func lastLines(lines []string, n int) string { return strings.Join(lines[max(0, len(lines)-n):], "\n") }
