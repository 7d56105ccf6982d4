package bucket

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// forgetfulStore has one key. It loses the reply to the first completion of an upload, and then
// does not know the upload.
type forgetfulStore struct {
	aborts      bool // the upload is aborted instead of completed
	failedStats int  // before the object can be examined

	mu           sync.Mutex
	upload, mark string // the values of uploadHeader of the upload and of the object
}

func (s *forgetfulStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.URL.Query().Has("uploads"):
		s.upload = r.Header.Get(uploadHeader)
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case r.Method == http.MethodPut:
		w.Header().Set("ETag", `"part"`)
	case r.Method == http.MethodPost && s.upload != "":
		if !s.aborts {
			s.mark = s.upload
		}
		s.upload = ""
		panic(http.ErrAbortHandler)
	case r.Method == http.MethodHead && s.failedStats > 0:
		s.failedStats--
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodHead && s.mark != "":
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
		w.Header().Set(uploadHeader, s.mark)
	default:
		http.Error(w, "<Error><Code>NoSuchUpload</Code><Message>unknown upload</Message></Error>", http.StatusNotFound)
	}
}

func TestLostReplyToTheCompletionOfAnUpload(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", partSize+1)
	for name, c := range map[string]struct {
		store    *forgetfulStore
		retryFor time.Duration
		succeeds bool
	}{
		"completed":                      {&forgetfulStore{}, 0, true},
		"completed before an outage":     {&forgetfulStore{failedStats: attempts}, time.Hour, true},
		"aborted":                        {&forgetfulStore{aborts: true}, time.Hour, false},
		"aborted beside an older object": {&forgetfulStore{aborts: true, mark: "older"}, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(c.store)
			t.Cleanup(server.Close)
			b, err := New(Options{Name: "bucket", Endpoint: server.URL, Region: "here", AccessKey: "access", SecretKey: "secret", RetryFor: c.retryFor})
			must(t, err)
			t.Cleanup(b.Close)
			err = put(t, b, "x", large)
			if (err == nil) != c.succeeds || err != nil && !strings.Contains(err.Error(), "unknown upload") {
				t.Errorf("got %v, want success: %t", err, c.succeeds)
			}
		})
	}
}

// A real store must return the metadata by which the object is recognized.
func TestUploadSurvivesTheLossOfAllRepliesToItsCompletion(t *testing.T) {
	suite.Needs(t, "SeaweedFS")
	t.Parallel()
	b, proxy := open(t, s3test.Start(t), func(o *Options) { o.Region = s3test.Region })
	proxy.Choose(func(r *http.Request) s3test.Fault {
		if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") {
			return s3test.LoseReply
		}
		return s3test.None
	})
	large := strings.Repeat("0123456", partSize/6)
	must(t, put(t, b, "x", large))
	var got strings.Builder
	must(t, b.Get(t.Context(), "x", &got))
	if got.String() != large {
		t.Errorf("read %d of %d bytes", got.Len(), len(large))
	}
}
