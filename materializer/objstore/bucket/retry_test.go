package bucket

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func patient(o *Options) { o.Region, o.RetryFor = s3test.Region, time.Hour }

// failFirst injects a fault into the first n requests that have text in their query.
func failFirst(n int32, text string, fault s3test.Fault) func(*http.Request) s3test.Fault {
	var requests atomic.Int32
	return func(r *http.Request) s3test.Fault {
		if strings.Contains(r.URL.RawQuery, text) && requests.Add(1) <= n {
			return fault
		}
		return s3test.None
	}
}

func TestOperationsOutlastAnOutage(t *testing.T) {
	t.Parallel()
	b, proxy := open(t, s3test.InMemory(t, clock.System{}), patient)
	proxy.Choose(failFirst(attempts, "", s3test.Unavailable))
	must(t, put(t, b, "a/x", "x"))
	proxy.Choose(failFirst(attempts, "uploads", s3test.Unavailable))
	if entries, err := b.List(t.Context(), "a"); !slices.Equal(entries, []Entry{{Key: "a/x"}}) {
		t.Error(entries, err)
	}
	proxy.Choose(failFirst(1, "", s3test.Denied))
	if put(t, b, "a/x", "x") == nil {
		t.Error("a denied request was repeated")
	}
}

func TestDownloadsResume(t *testing.T) {
	t.Parallel()
	const content = "0123456789abcdefghijklmnopqrstuvwxyz"
	b, proxy := open(t, s3test.InMemory(t, clock.System{}), patient)
	must(t, put(t, b, "x", content))
	proxy.Set(s3test.CutBody)
	var whole strings.Builder
	must(t, b.Get(t.Context(), "x", &whole))
	part := make([]byte, 20)
	must(t, b.ReadAt(t.Context(), "x", part, 3))
	if whole.String() != content || string(part) != content[3:23] {
		t.Errorf("read %q and %q", &whole, part)
	}
}

func TestUploadKeepsItsParts(t *testing.T) {
	suite.Needs(t, "SeaweedFS")
	t.Parallel()
	b, proxy := open(t, s3test.Start(t), patient)
	var first atomic.Int32
	outage := failFirst(attempts, "partNumber=2", s3test.LoseReply)
	proxy.Choose(func(r *http.Request) s3test.Fault {
		if r.URL.Query().Get("partNumber") == "1" {
			first.Add(1)
		}
		return outage(r)
	})
	large := strings.Repeat("0123456", partSize/6)
	must(t, put(t, b, "x", large))
	proxy.Set(s3test.CutBody)
	var got strings.Builder
	must(t, b.Get(t.Context(), "x", &got))
	if got.String() != large || first.Load() != 1 {
		t.Errorf("read %d of %d bytes; the first part was sent %d times", got.Len(), len(large), first.Load())
	}
}
