package static

import (
	"errors"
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
