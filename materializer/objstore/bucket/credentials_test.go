package bucket

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
)

// useProfile makes a profile the only source of credentials.
func useProfile(t *testing.T, lines string) {
	file := filepath.Join(t.TempDir(), "credentials")
	must(t, os.WriteFile(file, []byte("[p]\n"+lines), 0o600))
	for _, name := range []string{"ACCESS_KEY", "ACCESS_KEY_ID", "SECRET_KEY", "SECRET_ACCESS_KEY", "SESSION_TOKEN"} {
		t.Setenv("AWS_"+name, "")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_PROFILE", "p")
}

// useProcess installs a credential_process whose keys must be renewed for each request. The
// returned function makes its next calls fail.
func useProcess(t *testing.T) (fail func(calls int)) {
	dir := t.TempDir()
	script := fmt.Sprintf(`left=$(cat %[1]s/failures)
		if [ "$left" -gt 0 ]; then
			echo $((left - 1)) > %[1]s/failures
			echo "the vault is sealed" >&2
			exit 3
		fi
		echo '{"Version": 1, "AccessKeyId": "%s", "SecretAccessKey": "%s"}'`, dir, s3test.AccessKey, s3test.SecretKey)
	must(t, os.WriteFile(dir+"/process", []byte(script), 0o600))
	useProfile(t, "credential_process = sh "+dir+"/process")
	fail = func(calls int) { must(t, os.WriteFile(dir+"/failures", fmt.Appendln(nil, calls), 0o600)) }
	fail(0)
	return fail
}

// openSigned opens a store that denies and counts unsigned requests.
func openSigned(t *testing.T, retryFor time.Duration) (*Bucket, *atomic.Int32) {
	b, proxy := open(t, s3test.InMemory(t, clock.System{}), func(o *Options) {
		o.AccessKey, o.SecretKey, o.Region, o.RetryFor = "", "", s3test.Region, retryFor
	})
	var unsigned atomic.Int32
	proxy.Choose(func(r *http.Request) s3test.Fault {
		if r.Header.Get("Authorization") == "" {
			unsigned.Add(1)
			return s3test.Denied
		}
		return s3test.None
	})
	return b, &unsigned
}

func TestFailuresOfACredentialProcessAreRetried(t *testing.T) {
	for name, c := range map[string]struct {
		retryFor time.Duration
		failures int
	}{
		"server":  {0, attempts - 1},
		"command": {time.Hour, attempts + 1},
	} {
		t.Run(name, func(t *testing.T) {
			fail := useProcess(t)
			b, unsigned := openSigned(t, c.retryFor)
			fail(c.failures) // the first lookup
			must(t, put(t, b, "a/x", "x"))
			fail(c.failures) // a renewal
			if entries, err := b.List(t.Context(), "a"); len(entries) != 1 {
				t.Errorf("listed %v: %v", entries, err)
			}
			if n := unsigned.Load(); n > 0 {
				t.Errorf("%d requests were not signed", n)
			}
		})
	}
}

func TestCredentialProcessWithoutArguments(t *testing.T) {
	program := filepath.Join(t.TempDir(), "process")
	script := fmt.Sprintf(`echo '{"Version": 1, "AccessKeyId": "%s", "SecretAccessKey": "%s"}'`, s3test.AccessKey, s3test.SecretKey)
	must(t, os.WriteFile(program, []byte("#!/bin/sh\n"+script), 0o700))
	for name, before := range map[string]string{"credentials": "", "config": "[profile p]\n"} {
		t.Run(name, func(t *testing.T) {
			useProfile(t, before+"credential_process = "+program)
			b, _ := openSigned(t, 0)
			must(t, put(t, b, "x", "x"))
		})
	}
}

func TestFailedRenewalReportsItsCause(t *testing.T) {
	fail := useProcess(t)
	b, _ := openSigned(t, 0)
	must(t, put(t, b, "x", "x"))
	fail(attempts)
	const want = "put: obtain credentials: credential_process: exit status 3: the vault is sealed"
	if err := put(t, b, "x", "x"); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	must(t, put(t, b, "x", "x"))
}

func TestRequestsWithoutCredentialsAreNotSigned(t *testing.T) {
	useProfile(t, "aws_access_key_id = half")
	b, unsigned := openSigned(t, time.Hour)
	err := put(t, b, "x", "x")
	if err == nil || !strings.Contains(err.Error(), "not signed: no credentials were found; profile has partial") || unsigned.Load() != 1 {
		t.Errorf("after %d unsigned requests: %v", unsigned.Load(), err)
	}
}

// source is a provider whose keys are valid for an hour, and are renewed ten minutes before that.
type source struct {
	credentials.Expiry
	key   string
	err   error
	calls int
}

func (s *source) Retrieve() (credentials.Value, error) { return s.RetrieveWithCredContext(nil) }

func (s *source) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	s.calls++
	if s.err != nil {
		return credentials.Value{}, s.err
	}
	expiration := time.Now().Add(time.Hour)
	s.SetExpiration(expiration, 10*time.Minute)
	return credentials.Value{AccessKeyID: s.key, SecretAccessKey: "secret", Expiration: expiration}, nil
}

func TestValidCredentialsBridgeAFailedRenewal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		first, other := &source{key: "old"}, &source{key: "other"}
		keys := credentials.New(&chain{providers: []credentials.Provider{first, other}})
		want := func(when, key string, calls int) {
			t.Helper()
			if v, err := keys.GetWithContext(nil); v.AccessKeyID != key || first.calls != calls {
				t.Errorf("%s: key %q after %d calls (%v), want %q after %d", when, v.AccessKeyID, first.calls, err, key, calls)
			}
		}
		want("at first", "old", 1)

		first.key, first.err = "new", errors.New("unavailable")
		clock.Sleep(t.Context(), 55*time.Minute)
		want("when the renewal fails", "old", 2)
		want("right afterward", "old", 2)
		clock.Sleep(t.Context(), renewalPause)
		want("after the pause", "old", 3)

		clock.Sleep(t.Context(), 5*time.Minute)
		want("when the keys have expired", "", 3+attempts)
		first.err = nil
		want("when the source has recovered", "new", 4+attempts)

		first.err = fs.ErrNotExist
		clock.Sleep(t.Context(), time.Hour)
		want("when the source was removed", "other", 5+attempts)
	})
}
