package cli

import (
	"strings"
	"testing"
)

func TestArgumentsThatAreNotUTF8(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"sql", "-c", "SELECT 'caf\xe9'"},
		{"sql", "-c", "SELECT $1", "--param", "caf\xe9"},
		{"export", "SELECT 'caf\xe9'"},
		{"export", "SELECT $1", "--param", "caf\xe9"},
		{"load", "a.csv", "--table", "caf\xe9"},
	} {
		var out strings.Builder
		code := Program{}.Run(t.Context(), append(args, "--url", "http://127.0.0.1:0"), strings.NewReader(""), &out, &out)
		if code != 1 || !strings.Contains(out.String(), "not valid UTF-8") {
			t.Errorf("%q: exit code %d, %s", args, code, &out)
		}
	}
}
