package static

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
)

// Directory is a Site of the files under a path. It serves neither names that begin with a dot nor
// symbolic links that lead outside. A navigation to an unknown path receives the top-level
// index.html, as single-page applications require.
type Directory string

const index = "index.html"

// Serve implements Site.
func (d Directory) Serve(w http.ResponseWriter, r *http.Request, name string) error {
	if strings.Contains("/"+name, "/.") {
		return fs.ErrNotExist
	}
	// Build tools replace the whole directory, so it is opened for each request.
	root, err := os.OpenRoot(string(d))
	if err != nil {
		return fmt.Errorf("open public directory: %w", err)
	}
	defer func() { _ = root.Close() }()
	if name == "" || strings.HasSuffix(name, "/") {
		name += index
	} else if isFile(root, name+"/"+index) { // the page's relative links need the trailing slash
		Redirect(w, r, url.PathEscape(path.Base(name))+"/")
		return nil
	}
	if err := serveFile(w, r, root, name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	w.Header().Add("Vary", "Accept")
	if !strings.Contains(r.Header.Get("Accept"), "text/html") { // a script, an image or a fetch
		return fs.ErrNotExist
	}
	return serveFile(w, r, root, index)
}

func isFile(root *os.Root, name string) bool {
	info, err := root.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

func serveFile(w http.ResponseWriter, r *http.Request, root *os.Root, name string) error {
	if !isFile(root, name) { // opening a named pipe would block
		return fs.ErrNotExist
	}
	file, err := root.Open(name)
	if err != nil {
		return fmt.Errorf("open public file: %w", err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return fmt.Errorf("stat public file: %w", err)
	}
	setHeaders(w.Header(), name, fmt.Sprintf("%x-%x", info.ModTime().UnixNano(), info.Size()), Revalidate)
	if info.ModTime().Year() < 2000 { // reproducible builds give every version the same time
		w.Header().Set("Cache-Control", "no-store")
		r.Header.Del("If-None-Match")
		r.Header.Del("If-Modified-Since")
	}
	http.ServeContent(w, r, name, info.ModTime(), file)
	return nil
}
