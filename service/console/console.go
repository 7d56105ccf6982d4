// Package console serves the web console and the page that sets root's first password.
//
// The console's source is in the directory web. "make build" bundles it into the directory dist,
// which this package embeds. A binary that was built without the bundle serves instructions instead.
package console

import (
	"bytes"
	"crypto/rand"
	"embed"
	"io/fs"
	"net/http"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/service/static"
)

//go:embed all:dist pages
var embedded embed.FS

// The URL paths of the console and of the setup page.
const (
	Path      = "/console/"
	SetupPath = Path + "setup"
)

// Console is the static.Site under Path.
type Console struct {
	files         fs.FS
	assets, pages static.Embedded
}

// New returns the console that is embedded in the binary.
func New() *Console { return newConsole(embedded) }

func newConsole(files fs.FS) *Console {
	return &Console{
		files:  files,
		assets: static.Embedded{Files: files, Caching: static.Immutable},
		pages:  static.Embedded{Files: files, Caching: static.Revalidate},
	}
}

// Serve implements static.Site.
func (c *Console) Serve(w http.ResponseWriter, r *http.Request, name string) error {
	nonce := rand.Text()
	w.Header().Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-"+nonce+"'; "+
		"img-src 'self' data:; font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	w.Header().Set("Referrer-Policy", "no-referrer")
	switch {
	case name == "" || name == "index.html":
		return c.servePage(w, nonce, "dist/index.html", "pages/missing.html")
	case Path+name == SetupPath:
		return c.servePage(w, nonce, "pages/setup.html")
	case strings.HasPrefix(name, "assets/"):
		return c.assets.Serve(w, r, "dist/"+name)
	case name == "licenses.txt":
		return c.pages.Serve(w, r, "dist/"+name)
	}
	return c.pages.Serve(w, r, "pages/"+name)
}

// servePage responds with the first of the named files that exists.
func (c *Console) servePage(w http.ResponseWriter, nonce string, names ...string) error {
	for _, name := range names {
		page, err := fs.ReadFile(c.files, name)
		if err != nil {
			continue
		}
		page = bytes.ReplaceAll(page, []byte("{{nonce}}"), []byte(nonce))
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Content-Length", strconv.Itoa(len(page)))
		w.Header().Set("Cache-Control", "no-store") // a nonce is used once
		_, _ = w.Write(page)                        // an error means that the client has disconnected
		return nil
	}
	return fs.ErrNotExist
}
