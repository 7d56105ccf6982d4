package pgsql

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

func TestHistoryHint(t *testing.T) {
	for text, want := range map[string]string{"SELECT * FROM t AS OF POSITION '1:2'": historyHint, "SELECT 'as of' FROM": ""} {
		if _, err := Parse(text); err == nil || problem.As(err).Hint != want {
			t.Errorf("%s: got %#v, want the hint %q", text, err, want)
		}
	}
}
