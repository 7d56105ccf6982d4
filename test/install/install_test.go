package install

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const root = "../.."

// patience is how long one command may take on a busy machine.
const patience = 15 * time.Minute

// world is a simulated user environment. It provides the release files, and the repository at
// https://git.example.
type world struct {
	dist string   // directory of the release files
	env  []string // environment of each command
	url  string   // URL of a running server
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run runs commands in a directory and returns their output.
func (w *world) run(t *testing.T, dir, commands string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", "set -euo pipefail\n"+commands)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), w.env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", commands, err, out)
	}
	return string(out)
}

// newWorld commits the files of the checkout to a new repository and builds a release from it.
func newWorld(t *testing.T) *world {
	t.Helper()
	checkout, err := filepath.Abs(root)
	must(t, err)
	binary, dir := os.Getenv("KALAM_BINARY"), t.TempDir()
	w := &world{dist: filepath.Join(dir, "dist")}
	if binary == "" {
		binary = filepath.Join(dir, "kalam-server")
		w.run(t, checkout, "go build -o "+binary+" ./cmd/kalam")
	}
	config := filepath.Join(dir, "gitconfig")
	must(t, os.WriteFile(config, []byte(`[url "file://`+dir+`/served/"]
	insteadOf = https://git.example/
[user]
	name = test
	email = test@git.example
[core]
	compression = 0
[pack]
	window = 0
[init]
	defaultBranch = main
`), 0o600))
	w.env = []string{
		"GIT_CONFIG_GLOBAL=" + config, "KALAM_BINARY=" + binary, "QUICK=1", "GOPRIVATE=git.example", "PYTHONDONTWRITEBYTECODE=1",
		"PIP_DISABLE_PIP_VERSION_CHECK=1", "NPM_CONFIG_PREFER_OFFLINE=true", "NPM_CONFIG_UPDATE_NOTIFIER=false", "NPM_CONFIG_AUDIT=false", "NPM_CONFIG_FUND=false",
	}
	w.run(t, checkout, `export GIT_DIR=`+dir+`/served/kalam.git
git init -q --bare "$GIT_DIR"
git --work-tree=. add -A .
git --work-tree=. commit -q -m test
git repack -adq # once, instead of for each clone`)
	w.run(t, dir, `git clone -q https://git.example/kalam.git
ln -s `+checkout+`/.tools kalam/.tools
kalam/deployments/release.sh v0.4.0 "$PWD/dist" amd64`)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	server, err := process.Start(ctx, process.Options{Binary: binary, Data: filepath.Join(dir, "data")})
	must(t, err)
	t.Cleanup(server.Kill)
	w.url = server.URL
	return w
}

// serve runs commands in a directory. The last one starts a server, and the others finish quickly.
func (w *world) serve(t *testing.T, dir, commands string) *process.Server {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	at := strings.LastIndex(commands, "bin/kalam serve")
	server, err := process.Start(ctx, process.Options{Binary: "bash", Start: func(cmd *exec.Cmd) error {
		cmd.Args = []string{"bash", "-c", "set -euo pipefail\n" + commands[:at] + "exec " + commands[at:]}
		cmd.Dir, cmd.Env = dir, append(os.Environ(), append(w.env, "KALAM_SERVER_HTTP=127.0.0.1:0", "KALAM_SERVER_KAFKA=127.0.0.1:0", "KALAM_SERVER_POSTGRES=127.0.0.1:0")...)
		return cmd.Start()
	}})
	must(t, err)
	return server
}

// use lists the commands that a user runs in a new directory before and after installing each
// component. The final output must contain the field says.
var use = map[string]struct{ before, after, says string }{
	"The server": {says: " linux/amd64\n"},
	"The client for Go": {before: `export GOPROXY=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY) GOSUMDB=off # from the cache if possible
export GOMODCACHE=$PWD/modules GOFLAGS="-trimpath -modcacherw"
go mod init example.com/app
cat > main.go <<'END'
package main

import (
	"context"
	"fmt"
	"os"

	"kalamlog.dev/kalam/link"
)

func main() {
	client, err := link.New(os.Args[1])
	if err != nil {
		panic(err)
	}
	for row, err := range link.Each[map[string]any](client.Query(context.Background(), "SELECT 41 + 1 AS n")) {
		fmt.Println(row, err)
	}
}
END
`, after: `go run . "$URL"`, says: "map[n:42] <nil>"},
	"The client for JavaScript": {after: `cat > app.ts <<'END'
import { Client, type Event } from 'kalam-link';

interface Answer { n: number }
const client = new Client('http://127.0.0.1:2900');
export const answer: Promise<Answer[]> = client.query<Answer>('SELECT 42 AS n').then((result) => result.rows);
export const reset: Event = { type: 'reset', reason: '' };
// @ts-expect-error: rows are objects
client.table('messages').insert(5);
END
node_modules/.bin/tsc --version >/dev/null 2>&1 || npm install -s typescript@5.9.3 || ! npm ping --fetch-retries=0 >/dev/null 2>&1
[ ! -e node_modules/.bin/tsc ] || node_modules/.bin/tsc --noEmit --strict --module nodenext --target es2022 --lib es2022,dom app.ts
npm install -s react@19 || ! npm ping --fetch-retries=0 >/dev/null 2>&1
[ ! -e node_modules/react ] || node --input-type=module --eval "import { useLiveQuery } from 'kalam-link/react'"
node --input-type=module --eval "
import { Client } from 'kalam-link';
console.log((await new Client('$URL').query('SELECT 41 + 1 AS n')).rows);"`, says: "[ { n: 42 } ]"},
	"The client for Python": {before: "python3 -m venv venv\nexport PATH=$PWD/venv/bin:$PATH\n", after: `python -c "
import kalam_link, importlib.metadata, pathlib
assert pathlib.Path(kalam_link.__file__).with_name('py.typed').exists()
assert 'Apache License' in importlib.metadata.distribution('kalam-link').read_text('licenses/LICENSE')
print(kalam_link.Client('$URL').query('SELECT 41 + 1 AS n').rows)"`, says: "[{'n': 42}]"},
}

// TestInstall checks that every installation method in docs/start/install.md yields a component that
// works outside the checkout.
func TestInstall(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	w := newWorld(t)
	w.env = append(w.env, "URL="+w.url)
	t.Run("console_libraries", func(t *testing.T) {
		w.run(t, w.dist, `grep '"purl": "pkg:npm/%40codemirror/view@' *.cdx.json
grep '"purl": "pkg:golang/go.etcd.io/bbolt@' *.cdx.json
tar xzOf *-amd64.tar.gz --wildcards '*/LICENSES-console.txt' | grep '^react '`)
	})
	for _, way := range page.RunBy(t, root, "docs/start/install.md") {
		user, ok := use[way.Heading]
		if !ok {
			t.Errorf("no test installs %q", way.Heading)
		}
		name := strings.ReplaceAll(strings.TrimPrefix(way.Heading, "The "), " ", "_") + "/" + strings.Fields(way.Text)[0]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			w.run(t, dir, "ln "+w.dist+"/* .; cp --remove-destination "+w.dist+"/*.tgz .") // npm pack overwrites it
			if out := w.run(t, dir, user.before+way.Text+user.after); !strings.Contains(out, user.says) {
				t.Errorf("it prints\n%s", out)
			}
			if strings.Contains(way.Text, "make build") {
				w.begin(t, filepath.Join(dir, "kalam"))
			}
		})
	}
}

// begin runs the opening commands of README.md in a checkout.
func (w *world) begin(t *testing.T, checkout string) {
	t.Helper()
	for _, b := range page.RunBy(t, root, "README.md") {
		server := w.serve(t, checkout, b.Text)
		defer server.Kill()
		if _, err := server.SQL(t.Context(), "SELECT 41 + 1"); err != nil {
			t.Error(err)
		}
	}
}

// TestLicences checks that each package has its own licence file, because npm and pip do not
// include files from outside the package directory.
func TestLicences(t *testing.T) {
	t.Parallel()
	want, err := os.ReadFile(filepath.Join(root, "LICENSE"))
	must(t, err)
	for _, folder := range []string{"js", "python"} {
		got, err := os.ReadFile(filepath.Join(root, "link", folder, "LICENSE"))
		must(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("link/%s/LICENSE is another", folder)
		}
	}
}
