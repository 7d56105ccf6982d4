package expr

import (
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/builtin"
)

func TestFunctionNames(t *testing.T) {
	t.Parallel()
	names := builtin.FunctionNames()
	for name, want := range map[string]bool{
		"lower": true, "strftime": true, "count": true, "uuid_v7": true,
		"read_csv": false, "getenv": false, "+": false, "__cast": false,
	} {
		if slices.Contains(names, name) != want {
			t.Errorf("the names have %s: %v", name, !want)
		}
	}
}
