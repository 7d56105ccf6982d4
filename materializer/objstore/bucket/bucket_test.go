package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, s *s3test.Server, change func(*Options)) (*Bucket, *s3test.Proxy) {
	proxy := s.NewProxy()
	t.Cleanup(proxy.Close)
	o := Options{Name: s3test.Bucket, Prefix: t.Name(), Endpoint: proxy.Endpoint, AccessKey: s3test.AccessKey, SecretKey: s3test.SecretKey}
	change(&o)
	b, err := New(o)
	must(t, err)
	t.Cleanup(b.Close)
	return b, proxy
}

func put(t *testing.T, b *Bucket, key, content string) error {
	return b.Put(t.Context(), key, strings.NewReader(content), int64(len(content)))
}

func TestBucket(t *testing.T) {
	suite.Long(t)
	s := s3test.Start(t)
	large := strings.Repeat("0123456", partSize/6)

	t.Run("objects", func(t *testing.T) {
		b, proxy := open(t, s, func(*Options) {})
		must(t, put(t, b, "ab/other", "x"))
		var requests atomic.Int32
		proxy.Choose(func(*http.Request) s3test.Fault {
			return []s3test.Fault{s3test.None, s3test.Unavailable}[requests.Add(1)%2]
		})
		for _, content := range []string{"small", large} {
			var got bytes.Buffer
			must(t, put(t, b, "a/x y+%", content))
			if must(t, b.Get(t.Context(), "a/x y+%", &got)); got.String() != content {
				t.Errorf("read %d bytes that differ from the %d written", got.Len(), len(content))
			}
			proxy.Set(s3test.None)
		}
		part := make([]byte, 3)
		if must(t, b.ReadAt(t.Context(), "a/x y+%", part, 8)); string(part) != "123" {
			t.Errorf("read the range %q", part)
		}
		entries, err := b.List(t.Context(), "a")
		if !slices.Equal(entries, []Entry{{Key: "a/x y+%"}}) {
			t.Fatal(entries, err)
		}
		must(t, errors.Join(b.Delete(t.Context(), entries[0]), b.Delete(t.Context(), entries[0])))
		if err := b.Get(t.Context(), entries[0].Key, io.Discard); !errors.Is(err, fs.ErrNotExist) || b.Failure() != nil {
			t.Error(err, b.Failure())
		}
	})

	t.Run("interrupted upload", func(t *testing.T) {
		b, proxy := open(t, s, func(*Options) {})
		proxy.Choose(func(r *http.Request) s3test.Fault {
			if r.URL.Query().Has("uploadId") {
				return s3test.Unavailable
			}
			return s3test.None
		})
		if put(t, b, "a/x", large) == nil || b.Failure() == nil {
			t.Fatal("the upload did not fail")
		}
		proxy.Set(s3test.None)
		entries, err := b.List(t.Context(), "a")
		if len(entries) != 1 || entries[0].Key != "a/x" || entries[0].Upload == "" {
			t.Fatal(entries, err)
		}
		must(t, b.Delete(t.Context(), entries[0]))
		if entries, err := b.List(t.Context(), "a"); len(entries) != 0 || err != nil {
			t.Error(entries, err)
		}
	})

	t.Run("canceled upload", func(t *testing.T) {
		b, proxy := open(t, s, func(o *Options) { o.Timeout = time.Hour })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		aborts := make(chan context.Context, attempts)
		proxy.Choose(func(r *http.Request) s3test.Fault {
			if !r.URL.Query().Has("uploadId") {
				return s3test.None
			}
			if cancel(); r.Method == http.MethodDelete {
				aborts <- r.Context()
			}
			return s3test.Stall
		})
		if err := b.Put(ctx, "a/x", strings.NewReader(large), int64(len(large))); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		<-(<-aborts).Done() // the stalled abort is given up
	})

	t.Run("error with status 200", func(t *testing.T) {
		b, proxy := open(t, s, func(o *Options) { o.Region = s3test.Region })
		proxy.Choose(func(r *http.Request) s3test.Fault {
			if r.Method == http.MethodGet || r.Method == http.MethodPost && r.URL.Query().Has("uploadId") {
				return s3test.ErrorBody
			}
			return s3test.None
		})
		_, listed := b.List(t.Context(), "a")
		if errs := []error{listed, b.ReadAt(t.Context(), "a/x", make([]byte, 1), 1), put(t, b, "a/x", large)}; slices.Contains(errs, nil) {
			t.Error(errs)
		}
	})

	t.Run("pages", func(t *testing.T) {
		b, _ := open(t, s, func(*Options) {})
		for i := range 1001 {
			must(t, put(t, b, "a/"+strconv.Itoa(i), ""))
		}
		if entries, err := b.List(t.Context(), "a"); len(entries) != 1001 {
			t.Error(len(entries), err)
		}
	})

	t.Run("stall", func(t *testing.T) {
		b, proxy := open(t, s, func(o *Options) { o.Timeout = 50 * time.Millisecond })
		proxy.Set(s3test.Stall)
		if err := put(t, b, "x", "x"); err == nil || !strings.Contains(err.Error(), "timeout") {
			t.Error(err)
		}
	})

	t.Run("credentials", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "credentials")
		must(t, os.WriteFile(file, []byte("[p]\naws_access_key_id="+s3test.AccessKey+"\naws_secret_access_key="+s3test.SecretKey), 0o600))
		for name, value := range map[string]string{"SHARED_CREDENTIALS_FILE": file, "CONFIG_FILE": file, "PROFILE": "p", "ACCESS_KEY": "", "SECRET_KEY": "", "SESSION_TOKEN": ""} {
			t.Setenv("AWS_"+name, value)
		}
		for _, env := range [][2]string{{}, {s3test.AccessKey, s3test.SecretKey}, {s3test.AccessKey, "wrong"}} {
			t.Setenv("AWS_ACCESS_KEY_ID", env[0])
			t.Setenv("AWS_SECRET_ACCESS_KEY", env[1])
			b, _ := open(t, s, func(o *Options) { o.AccessKey, o.SecretKey = "", "" })
			if err := put(t, b, "x", "x"); (err != nil) != (env[1] == "wrong") {
				t.Errorf("environment %v: %v", env, err)
			}
		}
	})
}

// The providers are only counted, so the test contacts no metadata service.
func TestMetadataLookupCanBeDisabled(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "")
	on, off := &Options{MetadataLookup: true}, &Options{}
	if len(on.providers()) != 3 || len(off.providers()) != 2 {
		t.Error("the option has no effect")
	}
	if t.Setenv("AWS_EC2_METADATA_DISABLED", "true"); len(on.providers()) != 2 {
		t.Error("the environment variable has no effect")
	}
}
