package static

import (
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestFileReplacedWithTheSameTimeAndSize(t *testing.T) {
	for year, unchanged := range map[int]int{1980: checksumBytes, 2024: 0} {
		dir, at := t.TempDir(), time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
		file, r := filepath.Join(dir, index), httptest.NewRequest(http.MethodGet, "/", nil)
		for _, version := range []string{"1", "2"} {
			content, w := strings.Repeat(" ", unchanged)+version, httptest.NewRecorder()
			err := errors.Join(os.WriteFile(file, []byte(content), 0o600), os.Chtimes(file, at, at), Directory(dir).Serve(w, r, ""))
			if err != nil || w.Body.String() != content {
				t.Errorf("version %s dated %d: status %d, %v", version, year, w.Code, err)
			}
			r.Header.Set("If-None-Match", w.Header().Get("ETag"))
			r.Header.Set("If-Modified-Since", w.Header().Get("Last-Modified"))
		}
	}
}

func TestLinksAndTrailingSlash(t *testing.T) {
	dir, r := t.TempDir(), httptest.NewRequest(http.MethodGet, "/", nil)
	for target, want := range map[string]error{".env": fs.ErrNotExist, ".git/config": fs.ErrNotExist, "..2024/app.js": nil, "other.html": nil} {
		file, link := filepath.Join(dir, target), "to-"+filepath.Base(target)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600), os.Symlink(target, filepath.Join(dir, link))); err != nil {
			t.Fatal(err)
		}
		if err := Directory(dir).Serve(httptest.NewRecorder(), r, link); !errors.Is(err, want) {
			t.Errorf("link to %s: %v, want %v", target, err, want)
		}
	}
	w := httptest.NewRecorder()
	if err := Directory(dir).Serve(w, r, "other/"); err != nil || w.Header().Get("Location") != "./../other" {
		t.Errorf("other/: %v, %v", w.Header(), err)
	}
}
