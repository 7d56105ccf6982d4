package kafkaflink

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

const schema = `CREATE TABLE teams (id INT PRIMARY KEY);
	CREATE TABLE accounts (id INT PRIMARY KEY, mail TEXT UNIQUE, team INT REFERENCES teams);
	INSERT INTO teams VALUES (1);
	INSERT INTO accounts VALUES (0, 'taken', 1)`

func TestExactlyOnceSink(t *testing.T) {
	binary, jars := os.Getenv("KALAM_BINARY"), os.Getenv("FLINK_JARS")
	if binary == "" || jars == "" {
		t.Skip(`"make kafka-flink" installs Flink`)
	}
	ctx := fixture.Within(t, 10*time.Minute)
	options := process.Options{Binary: binary, Data: t.TempDir(), Kafka: fixture.FreeAddress(t)}
	server := start(ctx, t, options)
	if _, err := server.SQL(ctx, schema); err != nil {
		t.Fatal(err)
	}

	var events []string
	runJob(ctx, t, jars, options.Kafka, func(event string) {
		events = append(events, event)
		if event == "running" {
			server.Kill()
			server = start(ctx, t, options)
		}
	})
	if want := []string{"running", "failing"}; !slices.Equal(events, want) {
		t.Errorf("the job has reported %q, want %q", events, want)
	}

	const letters = `SELECT count(*), count(DISTINCT value) FROM kafka."default.accounts.dead_letters"`
	for _, c := range []struct{ query, want string }{
		{`SELECT count(*) FROM accounts WHERE id > 0`, "[[19960]]"},
		{`SELECT count(*) FROM CHANGES(accounts) WHERE id > 0`, "[[19960]]"}, // no row was written twice
		{letters + ` WHERE (value::JSON->>'id')::INT % 1000 IN (100, 600)`, "[[40 40]]"},
		{letters, "[[40 40]]"},
	} {
		results, err := server.SQL(ctx, c.query)
		if err != nil {
			t.Errorf("%s: %v", c.query, err)
		} else if got := fmt.Sprintf("%s", results[0].Rows); got != c.want {
			t.Errorf("%s: got %s, want %s", c.query, got, c.want)
		}
	}
}

func start(ctx context.Context, t *testing.T, o process.Options) *process.Server {
	t.Helper()
	server, err := process.Start(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	return server
}

// runJob runs testdata/Accounts.java for 20,000 accounts, and passes each line of its output to observe.
func runJob(ctx context.Context, t *testing.T, jars, broker string, observe func(line string)) {
	t.Helper()
	dir := t.TempDir()
	classes := dir + ":" + filepath.Join(jars, "*")
	compile := exec.CommandContext(ctx, "javac", "-proc:none", "-cp", classes, "-d", dir, "testdata/Accounts.java")
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	job := exec.CommandContext(ctx, "java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir="+dir,
		"--add-opens=java.base/java.util=ALL-UNNAMED", "-cp", classes, "Accounts", broker, "20000", dir)
	job.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var stderr bytes.Buffer
	job.Stderr = &stderr
	out, err := job.StdoutPipe()
	if err == nil {
		err = job.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		observe(lines.Text())
	}
	if err := job.Wait(); err != nil {
		t.Fatalf("the job has failed: %v\n%s", err, &stderr)
	}
}
