package integration

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// publicDir returns a directory with the files of a small application. Its parent holds a secret.
func publicDir(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "public")
	for name, content := range map[string]string{
		"index.html": "the application", "app.js": "0123456789", "help/index.html": "the help", "img/a b.svg": "<svg/>", "upload": "<html>",
		"about.html": "about us", "upload.html": "shadowed", ".well-known/assetlinks.json": "the links", ".well-known/.key": "secret",
		".env": "secret", ".git/config": "secret", "../outside": "secret", "health": "shadowed", "v1/none": "shadowed", "console/index.html": "shadowed",
	} {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	must(t, os.Symlink("../outside", filepath.Join(dir, "escape")))
	must(t, os.Symlink("app.js", filepath.Join(dir, "alias.js")))
	return dir
}

func servesApplication(s *served) { s.want(s.body(http.MethodGet, "/", ""), "the application") }

func TestPublicDirectory(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Server.Public, c.Auth.RootPassword = publicDir(t), "secret"
	s := start(t, c)
	s.want(s.output.String(), "kalam console "+s.url+"/console/\n")
	const page, missing = "text/html", `"code":"not_found"`
	for _, q := range []struct{ path, accept, mediaType, body string }{
		{"/", "", page, "the application"},
		{"/rooms/ann@example.com", page, page, "the application"},
		{"/help", "", page, "the help"},
		{"/about", page, page, "about us"},
		{"/.well-known/assetlinks.json", "", "json", "the links"},
		{"/.well-known/none", page, "json", missing},
		{"/.well-known/.key", "", "json", missing},
		{"/.well-known/..%2f.env", "", "json", missing},
		{"/alias.js", "", "text/javascript", "0123"},
		{"/img/a%20b.svg", "", "image/svg+xml", "<svg/>"},
		{"/upload", "", "application/octet-stream", "<html>"},
		{"/none.js", "*/*", "json", missing},
		{"/img/", "", "json", missing},
		{"/.env", page, "json", missing},
		{"/%2egit/config", "", "json", missing},
		{"/..%2foutside", "", "json", missing},
		{"/escape", "", "json", missing},
		{"/a%00", "", "json", missing},
		{"/health", page, "json", `"ok"`},
		{"/metrics", page, "json", "unauthorized"},
		{"/v1/none", page, "json", missing},
		{"/console", "", page, "Kalam"},
		{"/console/setup", "", page, "setup.js"},
		{"/console/setup.js", "", "text/javascript", "v1/auth/setup"},
		{"/kalam-link/index.js", "", "text/javascript", "export"},
		{"/kalam-link/none.js", page, "json", missing},
	} {
		header, body := s.ask(http.MethodGet, q.path, "", "Accept", q.accept)
		if !strings.Contains(header.Get("Content-Type"), q.mediaType) || !strings.Contains(body, q.body) {
			t.Errorf("%+v: got %s, %.100s", q, header.Get("Content-Type"), body)
		}
	}
	for _, path := range []string{"/app.js", "/kalam-link/index.js"} {
		header, _ := s.ask(http.MethodHead, path, "")
		s.want(header.Get("Cache-Control"), "no-cache")
		for range 5 * c.Limits.AddressRequests {
			if body := s.body(http.MethodGet, path, "", "If-None-Match", header.Get("ETag")); body != "" {
				t.Fatalf("revalidating %s: %.100s", path, body)
			}
		}
	}
	header, body := s.ask(http.MethodGet, "/app.js", "", "Range", "bytes=2-4")
	if body != "234" {
		t.Errorf("range: %q", body)
	}
	must(t, os.RemoveAll(c.Server.Public)) // as a build tool does
	must(t, os.Mkdir(c.Server.Public, 0o700))
	must(t, os.WriteFile(filepath.Join(c.Server.Public, "app.js"), []byte("rebuilt"), 0o600))
	s.want(s.body(http.MethodGet, "/app.js", "", "If-None-Match", header.Get("ETag")), "rebuilt")
}

func TestPublicDirectoryIsCheckedAtStart(t *testing.T) {
	t.Parallel()
	public, other := publicDir(t), t.TempDir()
	must(t, os.Symlink(public+"/img", other+"/link"))
	must(t, os.WriteFile(public+"/kalam.toml", nil, 0o600))
	must(t, os.WriteFile(other+"/kalam.toml", []byte("[auth]\nroot_password_file = '"+public+"/upload'"), 0o600))
	for _, q := range []struct{ flag, value, want string }{
		{"--public", other + "/none", "no such file"},
		{"--public", public + "/app.js", "is not a directory"},
		{"--data", public + "/new/data", "expose the data directory"},
		{"--data", other + "/link/data", "expose the data directory"},
		{"--data", filepath.Dir(public), "expose the data directory"},
		{"--config", public + "/kalam.toml", "expose the configuration file"},
		{"--config", other + "/kalam.toml", "expose auth.root_password_file"},
	} {
		_, errs, code := command(t, "", "serve", "--http", "127.0.0.1:0", "--kafka", "", "--postgres", "", "--data", other+"/data", "--public", public, q.flag, q.value)
		if code != 1 || !strings.Contains(errs, q.want) {
			t.Errorf("%+v: exit code %d, %s", q, code, errs)
		}
	}
}

func TestPublicLinkIsCheckedAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := testConfig(dir + "/data")
	c.Server.Public = t.TempDir() + "/current"
	must(t, os.Symlink(publicDir(t), c.Server.Public))
	s := start(t, c)
	must(t, os.Remove(c.Server.Public))
	must(t, os.Symlink(dir, c.Server.Public))
	s.want(s.body(http.MethodGet, "/data/node", ""), `"code":"internal"`)
}
