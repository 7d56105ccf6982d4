package proxyfile

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestUsersShareAProxy(t *testing.T) {
	const content = "0123456789"
	path := filepath.Join(t.TempDir(), "remote", "file")
	var broken, reported error
	source := Source{Size: int64(len(content)), Failed: func(err error) { reported = err }, Read: func(ctx context.Context, p []byte, offset int64) error {
		copy(p, content[offset:])
		return errors.Join(broken, ctx.Err())
	}}
	open := func(ctx context.Context) func() {
		release, err := Open(ctx, path, source)
		if err != nil {
			t.Fatal(err)
		}
		return release
	}
	first, cancelFirst := context.WithCancel(t.Context())
	second, cancelSecond := context.WithCancel(t.Context())
	releaseFirst, releaseSecond := open(first), open(second)
	id, _ := identify(path)
	p := make([]byte, 4)
	want := func(offset int64, n int) {
		t.Helper()
		if got := read(id, p, offset); got != n || n > 0 && string(p[:n]) != content[offset:][:n] {
			t.Errorf("offset %d: %d bytes of %q, want %d", offset, got, p, n)
		}
	}
	want(0, 4)
	want(8, 2)
	want(11, 0)
	cancelFirst()
	want(1, 4)
	releaseFirst()
	broken = errors.New("outage")
	if want(2, readFailed); !errors.Is(reported, broken) {
		t.Errorf("the user was told %v", reported)
	}
	broken = nil
	cancelSecond()
	want(3, readFailed)
	releaseSecond()
	want(4, notProxy)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file remains: %v", err)
	}
}
