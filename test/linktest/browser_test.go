package linktest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// report is the result that a page sends when it has finished.
type report struct {
	OK   bool   `json:"ok"`
	Text string `json:"text"`
}

// pageHead lets a page report its result, including uncaught errors and modules that fail to load.
// The event of a failed load does not bubble, so the listener captures it.
const pageHead = `<!doctype html><meta charset="utf-8"><title>Kalam</title><body><script>
const report = (ok, text) => fetch('/report', { method: 'POST', body: JSON.stringify({ ok, text: String(text) }) });
addEventListener('error', (event) => report(false, event.error?.stack ?? event.message ?? 'a module failed to load'), true);
addEventListener('unhandledrejection', (event) => report(false, event.reason?.stack ?? event.reason));
</script><script type="module">
`

// browse opens a page with the module script in headless Chromium and returns its report. The files
// handler serves all other paths.
func browse(t *testing.T, r *Rig, script string, files http.Handler) report {
	t.Helper()
	return browseTabs(t, r, script, files, r.URL, 1)[0]
}

// browseTabs is like browse, but opens an address of the rig in several tabs concurrently. It
// returns the reports in order of arrival, or only the first one that reports a failure.
func browseTabs(t *testing.T, r *Rig, script string, files http.Handler, address string, tabs int) []report {
	t.Helper()
	done := make(chan report, tabs)
	script = fmt.Sprintf("if (!location.search) for (let tab = 1; tab < %d; tab++) open(`?tab=${tab}`, '_blank', 'noopener');\n", tabs) + script
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprint(w, pageHead, script, "</script>")
	})
	mux.HandleFunc("POST /report", func(_ http.ResponseWriter, q *http.Request) {
		var said report
		if err := json.NewDecoder(q.Body).Decode(&said); err != nil {
			said.Text = err.Error()
		}
		select {
		case done <- said:
		default: // a page that has failed may fail again
		}
	})
	mux.Handle("/", files)
	r.Serve(mux)
	exited, stop := startBrowser(t, address)
	defer stop()
	var reports []report
	timeout := time.After(timeLeft(t))
	for len(reports) < tabs {
		select {
		case said := <-done:
			if reports = append(reports, said); !said.OK {
				return []report{said}
			}
		case <-exited:
			t.Fatal("the browser has exited")
		case <-timeout:
			t.Fatalf("%d of %d pages have reported", len(reports), tabs)
		}
	}
	return reports
}

// startBrowser opens an address in Chromium. stop ends it and logs its output, which includes the
// consoles of its pages, so that a failure is reported after that output.
func startBrowser(t *testing.T, address string) (exited <-chan struct{}, stop func()) {
	t.Helper()
	flags := []string{
		"--headless=new", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--disable-popup-blocking", "--host-resolver-rules=MAP *.test 127.0.0.1", "--user-data-dir=" + t.TempDir(),
		"--enable-logging=stderr",
		// These features load hidden pages, which only cost CPU time.
		"--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,PreloadTopChromeWebUI,SpareRendererForSitePerProcess",
	}
	if os.Geteuid() == 0 {
		flags = append(flags, "--no-sandbox") // it does not start otherwise
	}
	browser := exec.CommandContext(t.Context(), "chromium", append(flags, address)...)
	browser.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	var text strings.Builder
	browser.Stdout, browser.Stderr = &text, &text
	if err := browser.Start(); err != nil {
		t.Fatalf("%v: make browser installs Chromium", err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = browser.Wait() // the output is more informative than the error
	}()
	return ended, func() {
		_ = syscall.Kill(-browser.Process.Pid, syscall.SIGKILL) // with its children
		<-ended
		t.Logf("output of the browser:\n%s", &text)
	}
}

// The tests of package link pass in a browser. Its examples do not run there: they need a pipe for
// their output.
func TestBrowserWebAssembly(t *testing.T) {
	t.Parallel()
	module, runner := compileWebAssembly(t)
	r, env := newRig(t)
	script := `import '/wasm_exec.js';
const lines = [];
console.log = (...words) => lines.push(words.join(' '));
const go = new Go();
go.argv = ['link', '-test.v', '-test.run=^Test', '-test.timeout=` + (timeLeft(t) * 9 / 10).String() + `'];
go.env = ` + asObject(t, env) + `;
go.exit = (code) => report(code === 0, lines.join('\n'));
const { instance } = await WebAssembly.instantiateStreaming(fetch('/link.wasm'), go.importObject);
await go.run(instance);
`
	files := http.NewServeMux()
	files.HandleFunc("/link.wasm", func(w http.ResponseWriter, q *http.Request) { http.ServeFile(w, q, module) })
	files.HandleFunc("/wasm_exec.js", func(w http.ResponseWriter, q *http.Request) {
		http.ServeFile(w, q, filepath.Join(runner, "wasm_exec.js"))
	})
	said := browse(t, r, script, files)
	if !said.OK {
		t.Fatal(withoutProgress(said.Text))
	}
	t.Logf("%d tests passed in Chromium", strings.Count(said.Text, "--- PASS"))
}

// A page reports a module that it cannot load, instead of letting its test time out.
func TestBrowserMissingModule(t *testing.T) {
	t.Parallel()
	r, _ := newRig(t)
	if said := browse(t, r, "import '/missing.js';", http.NotFoundHandler()); said.OK || said.Text != "a module failed to load" {
		t.Errorf("the page reports %+v", said)
	}
}

// asObject returns environment variables as a JavaScript object.
func asObject(t *testing.T, env []string) string {
	t.Helper()
	object := make(map[string]string)
	for _, v := range env {
		name, value, _ := strings.Cut(v, "=")
		object[name] = value
	}
	text, err := json.Marshal(object)
	must(t, err)
	return string(text)
}

// The tests of the JavaScript client, and one of the browser's own EventSource, pass in a browser.
func TestBrowserJavaScript(t *testing.T) {
	t.Parallel()
	dependOn(t, jsDir, filepath.Join(jsDir, "test"))
	r, env := newRig(t)
	script := `import { run } from '/test/page.js';
const env = ` + asObject(t, env) + `;
report(true, await run({ rig: env.LINKTEST_RIG, shared: env.KALAM_URL }));
`
	said := browse(t, r, script, http.FileServerFS(os.DirFS(jsDir)))
	if !said.OK {
		t.Fatal(said.Text)
	}
	t.Log(said.Text)
}

// Tabs opened over plain HTTP from another host name run ten live queries each, across a server
// restart. Each receives every change once, and other requests are not blocked.
func TestBrowserTabs(t *testing.T) {
	t.Parallel()
	dependOn(t, jsDir, filepath.Join(jsDir, "test"))
	r, _ := newRig(t)
	server, err := r.Server("tabs")
	must(t, err)
	const tabs = 3
	_, port, _ := strings.Cut(strings.TrimPrefix(server.URL, "http://"), ":")
	script := fmt.Sprintf(`import { run } from '/test/tab.js';
report(true, await run(%q, %q, %d));
`, r.Elsewhere, "http://"+Host+":"+port, tabs)
	for _, said := range browseTabs(t, r, script, http.FileServerFS(os.DirFS(jsDir)), r.Elsewhere, tabs) {
		if !said.OK {
			t.Fatal(said.Text)
		}
		t.Log(said.Text)
	}
}

// A page from a disallowed origin immediately receives an error that explains the remedy.
func TestBrowserStranger(t *testing.T) {
	t.Parallel()
	dependOn(t, jsDir, filepath.Join(jsDir, "test"))
	r, _ := newRig(t)
	server, err := r.Server("strict")
	must(t, err)
	must(t, server.Start())
	stranger := strings.Replace(r.Elsewhere, Host, "stranger.test", 1)
	script := fmt.Sprintf(`import { Client } from '/index.js';
const client = new Client(%q);
const said = [];
await client.query('SELECT 1').catch((error) => said.push(error.message));
await client.subscribe('SELECT 1')[Symbol.asyncIterator]().next().catch((error) => said.push(error.message));
report(said.length === 2 && said.every((text) => text.includes('server.cors_origins = ["' + location.origin + '"]')), said.join('\n'));
`, server.URL)
	if said := browseTabs(t, r, script, http.FileServerFS(os.DirFS(jsDir)), stranger, 1)[0]; !said.OK {
		t.Fatalf("the client said: %s", said.Text)
	}
}
