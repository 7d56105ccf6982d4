package manual

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// reader executes the examples of a page.
type reader struct {
	server  *process.Server // server that the commands connect to
	own     *ownServer      // the same server, if the page started it
	dir     string
	printed string  // output of the last commands
	stream  *stream // the last curl -N or kalam subscribe
	streams bool    // the next output block is compared with the stream
}

// TestExamples runs the examples of every page from top to bottom.
func TestExamples(t *testing.T) {
	t.Parallel()
	binary := binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	server, err := process.Start(ctx, process.Options{Binary: binary, Data: filepath.Join(t.TempDir(), "data")})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Kill()
	server.HTTP = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, file := range append([]string{"README.md"}, manualPages(t)...) {
		t.Run(strings.TrimSuffix(strings.TrimPrefix(file, "docs/"), ".md"), func(t *testing.T) {
			r := &reader{server: server, dir: t.TempDir()}
			defer r.endStream()
			defer r.endServer()
			r.prepare(t, binary)
			for _, b := range page.Blocks(t, root, file) {
				r.read(t, b)
			}
			r.endServer()
			r.checkNames(t, file)
		})
	}
	t.Run("link", func(t *testing.T) {
		r := &reader{server: server, dir: t.TempDir()}
		r.prepare(t, binary)
		r.clientExamples(t)
	})
}

// binary returns the path of the server under test. It builds one unless KALAM_BINARY is set.
func binary(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("KALAM_BINARY"); path != "" {
		return path
	}
	path := filepath.Join(t.TempDir(), "kalam")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", path, "kalamlog.dev/kalam/cmd/kalam").CombinedOutput(); err != nil {
		t.Fatalf("build the server: %v\n%s", err, out)
	}
	return path
}

// prepare sets up a page's environment: a server without tables, the kalam binary and the
// JavaScript client.
func (r *reader) prepare(t *testing.T, binary string) {
	t.Helper()
	for _, drops := range []string{ // policies first: they may depend on other tables
		`SELECT 'POLICY "' || p.name || '" ON "' || t.namespace || '"."' || t.name || '"' FROM system.policies p JOIN system.tables t ON t.id = p.table_id`,
		`SELECT 'SCHEMA "' || name || '" CASCADE' FROM system.namespaces WHERE name NOT IN ('default', 'system')`,
		`SELECT 'TABLE IF EXISTS "' || name || '" CASCADE' FROM system.tables WHERE namespace = 'default' AND (definition->>'derived') IS NULL`,
	} {
		results, err := r.server.SQL(t.Context(), drops)
		if err != nil {
			t.Fatal(err)
		}
		for _, what := range rowsOf(results) {
			if _, err := r.server.SQL(t.Context(), "DROP "+what); err != nil {
				t.Fatal(err)
			}
		}
	}
	client, err := filepath.Abs(filepath.Join(root, "link", "js"))
	if err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{"bin/kalam": binary, "node_modules/kalam-link": client} {
		name = filepath.Join(r.dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(target, name); err != nil {
			t.Fatal(err)
		}
	}
}

// here replaces the default addresses in text with those of the test server.
func (r *reader) here(text string) string {
	address := strings.TrimPrefix(r.server.URL, "http://")
	return strings.NewReplacer(
		"localhost:2900", address, "127.0.0.1:2900", address, "localhost:9092", r.server.Kafka, "127.0.0.1:9092", r.server.Kafka,
	).Replace(text)
}

// read tests a code block according to its language.
func (r *reader) read(t *testing.T, b page.Block) {
	t.Helper()
	if r.own != nil && r.own.heading != b.Heading {
		r.endServer()
	}
	if b.RunBy != "" || b.NotRun != "" {
		hasOwnTest(t, b)
		return
	}
	if out := reachesOut(b.Text); out != "" && (b.Language == "sh" || b.Language == "js" || b.Language == "python") {
		t.Fatalf("%s:%d: %s is outside of the test: write above the block which test runs it", b.Page, b.Line, out)
	}
	switch b.Language {
	case "sh":
		r.shell(t, b)
	case "sql":
		r.sql(t, b)
	case "js":
		r.script(t, b)
	case "python":
		r.python(t, b)
	case "ws":
		r.socket(t, b)
	case "toml":
		loads(t, b)
	case "go":
		isCompiled(t, b)
	case "properties":
		r.kafkaSettings(t, b)
	case "mermaid", "syntax": // a diagram or a synopsis: nothing to run
	case "text", "json":
		switch {
		case strings.HasPrefix(b.Text, "$ "):
			r.session(t, b)
		case strings.HasPrefix(b.Text, "┌") && r.stream != nil && r.streams:
			r.liveTable(t, b)
		default:
			r.compare(t, b)
		}
	default:
		t.Errorf("%s:%d: nothing checks a block of %q", b.Page, b.Line, b.Language)
	}
}

// compare compares the output shown on a page with the actual output.
func (r *reader) compare(t *testing.T, b page.Block) {
	t.Helper()
	shown := r.here(b.Text)
	if r.stream != nil && r.streams {
		if !r.stream.prints(shown) {
			t.Fatalf("%s:%d: the stream has printed\n%s", b.Page, b.Line, r.stream.said)
		}
		return
	}
	if !prints(shown, r.printed) {
		t.Errorf("%s:%d: this was printed:\n%s", b.Page, b.Line, r.printed)
	}
	r.streams = true
}

// script runs a program in Node.
func (r *reader) script(t *testing.T, b page.Block) {
	t.Helper()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	r.run(t, b, r.command(ctx, "node", "--input-type=module", "--eval", r.here(b.Text)))
}

// python runs a program with the Python client available.
func (r *reader) python(t *testing.T, b page.Block) {
	t.Helper()
	here, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c := r.command(ctx, filepath.Join(here, ".tools", "python", "bin", "python"), "-c", r.here(b.Text))
	c.Env = append(c.Env, "PYTHONPATH="+filepath.Join(here, "link", "python", "src"), "PYTHONDONTWRITEBYTECODE=1")
	r.run(t, b, c)
}

func loads(t *testing.T, b page.Block) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kalam.toml")
	if err := os.WriteFile(file, []byte(b.Text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := config.Load(config.Sources{File: file}); err != nil {
		t.Errorf("%s:%d: %v", b.Page, b.Line, err)
	}
}

// commentLine matches a line that contains only a comment. A page may omit such lines.
var commentLine = regexp.MustCompile(`(?m)^\s*//.*\n`)

// isCompiled checks that the lines of a block appear in a test, ignoring indentation.
func isCompiled(t *testing.T, b page.Block) {
	t.Helper()
	words := func(text string) string {
		return strings.Join(strings.Fields(commentLine.ReplaceAllString(text, "")), " ")
	}
	for _, file := range files(t, "_test.go") {
		if strings.Contains(words(read(t, file)), words(b.Text)) {
			return
		}
	}
	t.Errorf("%s:%d: no test has these lines", b.Page, b.Line)
}
