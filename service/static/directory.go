package static

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Directory is a Site of the files under a path. It serves neither names that begin with a dot,
// except /.well-known, nor symbolic links that lead outside or to such names. The extension .html
// is optional. A navigation to an unknown path receives the top-level index.html, for single-page
// applications.
type Directory string

const (
	index     = "index.html"
	wellKnown = ".well-known/" // RFC 8615
	// checksumBytes is how much of the start of a file its ETag covers.
	checksumBytes = 256 << 10
)

// Serve implements Site.
func (d Directory) Serve(w http.ResponseWriter, r *http.Request, name string) error {
	if isHidden(name) {
		return fs.ErrNotExist
	}
	// Build tools replace the whole directory, so it is opened for each request.
	root, err := os.OpenRoot(string(d))
	if err != nil {
		return fmt.Errorf("open public directory: %w", err)
	}
	defer func() { _ = root.Close() }()
	if name == "" || strings.HasSuffix(name, "/") {
		page := strings.TrimSuffix(name, "/")
		if name += index; !isFile(root, name) && isFile(root, page+".html") {
			Redirect(w, r, "../"+url.PathEscape(path.Base(page)))
			return nil
		}
	} else if isFile(root, name+"/"+index) { // the page's relative links need the trailing slash
		Redirect(w, r, url.PathEscape(path.Base(name))+"/")
		return nil
	} else if !isFile(root, name) {
		name += ".html"
	}
	if err := serveFile(w, r, root, name); !errors.Is(err, fs.ErrNotExist) || strings.HasPrefix(name, wellKnown) {
		return err
	}
	w.Header().Add("Vary", "Accept")
	if !strings.Contains(r.Header.Get("Accept"), "text/html") { // a script, an image or a fetch
		return fs.ErrNotExist
	}
	return serveFile(w, r, root, index)
}

func isHidden(name string) bool {
	return strings.Contains("/"+strings.TrimPrefix(name, wellKnown), "/.")
}

// isFile reports whether a name leads to a regular file that is not hidden.
func isFile(root *os.Root, name string) bool {
	if info, err := root.Stat(name); err != nil || !info.Mode().IsRegular() {
		return false
	}
	dir, errDir := filepath.EvalSymlinks(root.Name())
	file, errFile := filepath.EvalSymlinks(filepath.Join(dir, name))
	target, err := filepath.Rel(dir, file)
	// The files of a Kubernetes volume are links into a directory whose name begins with two dots.
	return errors.Join(errDir, errFile, err) == nil && !isHidden(strings.TrimPrefix(filepath.ToSlash(target), ".."))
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
	sum := crc32.NewIEEE() // a rebuilt page often has the same size, and may have the same time
	if _, err := io.Copy(sum, io.NewSectionReader(file, 0, checksumBytes)); err != nil {
		return fmt.Errorf("read public file: %w", err)
	}
	setHeaders(w.Header(), name, fmt.Sprintf("%x-%x-%x", info.ModTime().UnixNano(), info.Size(), sum.Sum32()), Revalidate)
	if info.ModTime().Year() < 2000 { // reproducible builds give every version the same time
		w.Header().Set("Cache-Control", "no-store")
		r.Header.Del("If-None-Match")
		r.Header.Del("If-Modified-Since")
	}
	http.ServeContent(w, r, name, info.ModTime(), file)
	return nil
}
