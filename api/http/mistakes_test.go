package http

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// leaks matches implementation details: the names of mirrors and of the engine, files and Go
// source.
var leaks = regexp.MustCompile(`(?i)_kalam|\b(table|tail|full|written)_\d+|parquet|duckdb|\.go:|/tmp|STRING_LITERAL|VARCHAR|INTERNAL`)

// TestMistakes runs testdata/mistakes.txt, which lists common mistakes of PostgreSQL users and
// Kalam's errors for them. Each statement is preceded by the message of PostgreSQL 15 and annotated
// with its SQLSTATE as postgres=...; 00000 means success.
func TestMistakes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newStack(t, RequestLimits{})
	datadriven.RunTest(t, "testdata/mistakes.txt", func(t *testing.T, d *datadriven.TestData) string {
		s.t = t
		a := s.try(d.Input)
		if a.status == http.StatusOK {
			return "fine\n"
		}
		var reply wire.ErrorReply
		if err := json.Unmarshal(a.body, &reply); err != nil {
			t.Fatalf("%s: %v", a.body, err)
		}
		e := reply.Error
		out := e.SQLState
		if d.HasArg("postgres") {
			var theirs string
			d.ScanArgs(t, "postgres", &theirs)
			if theirs != e.SQLState {
				out += " instead of " + theirs
			}
		}
		out += " " + e.Code + ": " + e.Message
		if e.Position > 0 {
			out += fmt.Sprintf(" [at %d]", e.Position)
		}
		if e.Hint != "" {
			out += "\nhint: " + e.Hint
		}
		if leak := leaks.FindString(e.Message + " " + e.Hint); leak != "" {
			t.Errorf("%s: the error speaks of %q: %s", d.Input, leak, out)
		}
		return out + "\n"
	})
}
