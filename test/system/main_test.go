package system

import (
	"context"
	"errors"
	"flag"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// atOnce is how many tests run at a time unless -parallel is set. Most of them wait for servers.
const atOnce = "4"

func TestMain(m *testing.M) {
	fixture.ScanDataFiles()
	if err := flag.Set("test.parallel", atOnce); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		fixture.RemoveBinary()
		os.Exit(code)
	}))
}

// ask posts JSON and repeats the request while its outcome is unknown, because an election on a busy
// machine may take longer than a server waits. A request that writes needs an idempotency key.
func ask(ctx context.Context, s *process.Server, path, body string, header http.Header, reply any) error {
	for {
		err := s.Call(ctx, http.MethodPost, path, "application/json", strings.NewReader(body), header, reply)
		var refused *process.RefusedError
		if err == nil || !errors.As(err, &refused) || refused.Status < http.StatusInternalServerError || ctx.Err() != nil {
			return err
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runBinary runs kalam with args and returns its output and its exit code.
func runBinary(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs strings.Builder
	cmd := exec.CommandContext(t.Context(), fixture.Binary(t), args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}
