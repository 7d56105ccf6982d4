package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

func TestWarningsGoToStandardError(t *testing.T) {
	t.Parallel()
	for _, name := range []string{wire.WarningsHeader, http.TrailerPrefix + wire.WarningsHeader} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(name, wire.FormatWarnings([]string{"old, or missing"}))
			_, _ = io.WriteString(w, "1\n")
		}))
		t.Cleanup(server.Close)
		for _, args := range [][]string{
			{"sql", "--format", "csv", "-c", "SELECT 1"}, {"sql", "--format", "ndjson", "-c", "SELECT 1"}, {"export", "SELECT 1"},
		} {
			var out, notes strings.Builder
			code := Program{}.Run(t.Context(), append(args, "--url", server.URL), strings.NewReader(""), &out, &notes)
			if code != 0 || out.String() != "1\n" || notes.String() != "WARNING: old, or missing\n" {
				t.Errorf("%q with %s: exit code %d, output %q, standard error %q", args, name, code, &out, &notes)
			}
		}
	}
}
