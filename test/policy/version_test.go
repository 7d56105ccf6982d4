package policy

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestVersionsOfHiddenRows guesses the version of a hidden row, which is 0 or 1. The row must
// appear absent for every guess, whereas a visible row can be written with its version.
func TestVersionsOfHiddenRows(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token(`,"tenant":"a"`)}
	w.useNewSchema("s")
	w.admin(tables + `INSERT INTO docs (id, tenant) VALUES (1, 'a'); INSERT INTO docs (id, tenant) VALUES (2, 'b');
		CREATE POLICY p ON docs USING (tenant = jwt('tenant')); GRANT SELECT, INSERT, UPDATE ON docs TO editor`)
	write := func(mode string, id, version int) string {
		return w.route(http.MethodPost, "docs", "?mode="+mode, fmt.Sprintf(`{"id":%d,"tenant":"a","_version":%d}`, id, version))
	}
	for _, mode := range []string{"upsert", "patch"} {
		for version := range 3 {
			if got := write(mode, 2, version); !strings.Contains(got, "key (2) does not exist") {
				t.Errorf("%s with version %d: %s", mode, version, got)
			}
		}
	}
	if got := write("upsert", 1, 0); !strings.HasPrefix(got, "200 ") {
		t.Errorf("the visible row: %s", got)
	}
}
