// Package static serves files over HTTP, from the binary or from a directory. Responses support
// HEAD, ranges and conditional requests. Directories are never listed.
package static

import (
	"cmp"
	"mime"
	"net/http"
	"path"
	"strings"
)

// Site is a set of files. Implementations are safe for concurrent use.
type Site interface {
	// Serve responds with the file that name, a URL path without the leading slash, refers to. If
	// there is no such file, it writes nothing and returns fs.ErrNotExist.
	Serve(w http.ResponseWriter, r *http.Request, name string) error
}

// Values of the Cache-Control header.
const (
	Revalidate = "no-cache"
	Immutable  = "public, max-age=31536000, immutable" // for files whose names contain their hash
)

// mediaTypes has the types that must not depend on the machine's MIME database.
var mediaTypes = map[string]string{
	".js": "text/javascript; charset=utf-8", ".mjs": "text/javascript; charset=utf-8", ".map": "application/json",
	".webmanifest": "application/manifest+json", ".md": "text/markdown; charset=utf-8",
	".woff": "font/woff", ".woff2": "font/woff2", ".ttf": "font/ttf", ".otf": "font/otf", ".webm": "video/webm",
}

// setHeaders describes a file. The media type depends only on the name, so a file of an unknown
// type is never rendered as HTML.
func setHeaders(h http.Header, name, version, caching string) {
	extension := strings.ToLower(path.Ext(name))
	h.Set("Content-Type", cmp.Or(mediaTypes[extension], mime.TypeByExtension(extension), "application/octet-stream"))
	h.Set("ETag", `"`+version+`"`)
	h.Set("Cache-Control", caching)
}

// Redirect sends the client to an escaped relative path and keeps the query. Unlike http.Redirect,
// it leaves the path relative, which works behind a proxy that adds a prefix.
func Redirect(w http.ResponseWriter, r *http.Request, to string) {
	if r.URL.RawQuery != "" {
		to += "?" + r.URL.RawQuery
	}
	w.Header().Set("Location", "./"+to)
	w.WriteHeader(http.StatusFound)
}
