package bucket

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Like MinIO, the store lists no uploads for a prefix that is not a whole key.
func TestListFindsUploadsWithoutPrefixes(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]string{http.StatusOK: "[{a/x 1}]", http.StatusForbidden: "[]"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case !query.Has("uploads"):
				fmt.Fprint(w, "<ListBucketResult/>")
			case query.Get("prefix") != "":
				fmt.Fprint(w, "<ListMultipartUploadsResult/>")
			case status != http.StatusOK:
				w.WriteHeader(status)
			default:
				fmt.Fprint(w, "<ListMultipartUploadsResult>")
				for id, key := range []string{"other/a/x", "ours/a/x", "ours/ab/x"} {
					fmt.Fprintf(w, "<Upload><Key>%s</Key><UploadId>%d</UploadId></Upload>", key, id)
				}
				fmt.Fprint(w, "</ListMultipartUploadsResult>")
			}
		}))
		t.Cleanup(server.Close)
		b, err := New(Options{Name: "bucket", Prefix: "ours", Endpoint: server.URL, Region: "here", AccessKey: "access", SecretKey: "secret"})
		must(t, err)
		t.Cleanup(b.Close)
		if entries, err := b.List(t.Context(), "a"); err != nil || fmt.Sprint(entries) != want {
			t.Errorf("status %d: got %v and %v, want %s", status, entries, err, want)
		}
	}
}
