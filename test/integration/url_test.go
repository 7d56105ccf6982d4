package integration

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/fixture"
)

// Every client command says within a second that no server answers, and what to do about it.
func TestNoServer(t *testing.T) {
	t.Parallel()
	address := "http://" + fixture.FreeAddress(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "people.csv")
	if err := os.WriteFile(file, []byte("id,name\n1,ann\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := "kalam: no server answers at " + address + ": start one with kalam serve, or name another with --url or KALAM_URL\n"
	for _, line := range []string{
		"sql -c SELECT", "health", "cluster status", "cluster remove 4", "backup " + dir + "/backup", "user add ann", "token create t", "subscribe SELECT",
		"export people", "load " + file,
	} {
		// A busy machine can delay any attempt, so one fast attempt is enough.
		for deadline := time.Now().Add(fixture.Patience); ; {
			begin := time.Now()
			out, errs, code := command(t, "secret\n", append(strings.Fields(line), "--url", address)...)
			took := time.Since(begin)
			if !strings.HasSuffix(errs, want) || out != "" || code != 1 {
				t.Errorf("%s: exit code %d\n%s%s", line, code, out, errs)
				break
			}
			if took <= time.Second {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: no attempt has ended within a second, the last took %s", line, took)
			}
		}
	}
}

func TestAServerThatIsNotOurs(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	_, errs, code := command(t, "", "sql", "-c", "SELECT 1", "--url", s.URL)
	if want := "kalam: what answers at " + s.URL + " is no Kalam server (404 Not Found): name another with --url or KALAM_URL\n"; errs != want || code != 1 {
		t.Errorf("exit code %d\n%s", code, errs)
	}
}

func TestVersionFlag(t *testing.T) {
	t.Parallel()
	want, _, _ := command(t, "", "version")
	if got, _, code := command(t, "", "--version"); got != want || code != 0 || !strings.HasPrefix(got, "kalam ") {
		t.Errorf("exit code %d, %q, want %q", code, got, want)
	}
}
