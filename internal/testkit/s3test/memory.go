package s3test

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// InMemory starts a minimal store that needs no other program, and dates objects by c. It has neither
// signatures nor multipart uploads.
func InMemory(t testing.TB, c clock.Clock) *Server {
	t.Helper()
	server := httptest.NewServer(&memory{clock: c, objects: map[string]object{}})
	t.Cleanup(server.Close)
	s := &Server{Endpoint: server.URL}
	if err := s.await(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// SetEnv directs the backup commands of a test to an endpoint.
func SetEnv(t *testing.T, endpoint string) {
	for name, value := range map[string]string{
		"ENDPOINT_URL_S3": endpoint, "REGION": Region, "EC2_METADATA_DISABLED": "true",
		"ACCESS_KEY_ID": AccessKey, "SECRET_ACCESS_KEY": SecretKey, "SESSION_TOKEN": "",
	} {
		t.Setenv("AWS_"+name, value)
	}
}

type memory struct {
	clock   clock.Clock
	mu      sync.Mutex
	objects map[string]object
}

type object struct {
	content  []byte
	modified time.Time
}

func (m *memory) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	key, query := strings.TrimPrefix(r.URL.Path, "/"+Bucket+"/"), r.URL.Query()
	m.mu.Lock()
	defer m.mu.Unlock()
	switch o, exists := m.objects[key]; {
	case err != nil:
		w.WriteHeader(http.StatusBadRequest)
	case query.Has("uploads"):
		fmt.Fprint(w, "<ListMultipartUploadsResult/>")
	case query.Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(m.objects)) {
			if strings.HasPrefix(key, query.Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", html.EscapeString(key), len(m.objects[key].content))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case r.Method == http.MethodPut:
		m.objects[key] = object{body, m.clock.Now()}
	case r.Method == http.MethodDelete:
		delete(m.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case exists:
		http.ServeContent(w, r, "", o.modified, bytes.NewReader(o.content))
	default:
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	}
}
