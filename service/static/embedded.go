package static

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"net/http"
	"sync"
	"time"
)

// Embedded is a Site of files that never change while the process runs.
type Embedded struct {
	Files   fs.FS
	Caching string // Revalidate or Immutable

	loaded sync.Map // embeddedFile by name
}

type embeddedFile struct {
	content []byte
	hash    string
}

// Serve implements Site.
func (e *Embedded) Serve(w http.ResponseWriter, r *http.Request, name string) error {
	cached, _ := e.loaded.Load(name)
	file, ok := cached.(embeddedFile)
	if !ok {
		content, err := fs.ReadFile(e.Files, name)
		if err != nil { // the name is unknown, invalid or that of a directory
			return fs.ErrNotExist
		}
		sum := sha256.Sum256(content)
		file = embeddedFile{content, hex.EncodeToString(sum[:12])}
		e.loaded.Store(name, file)
	}
	setHeaders(w.Header(), name, file.hash, e.Caching)
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(file.content))
	return nil
}
