package duck

import (
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestJSONHasOneLimitOfDepth(t *testing.T) {
	c := smallConn(t)
	for depth := 511; depth <= 514; depth++ {
		for _, text := range []string{
			strings.Repeat("[", depth) + " " + strings.Repeat("]", depth),
			strings.Repeat("[", depth) + "1" + strings.Repeat("]", depth),
			strings.Repeat(`{"a]\"]":`, depth) + "1" + strings.Repeat("}", depth),
			`["\\", "\"` + strings.Repeat("[", depth) + `"]`,
			"[" + strings.Repeat("[1],", depth) + "1]",
		} {
			got, err := c.Text(t.Context(), "SELECT json_valid($1::TEXT)", datum.TextOf(text))
			if want := strconv.FormatBool(jsonscan.Valid(text)); got != want {
				t.Errorf("%.30s at depth %d: got %s, %v; want %s", text, depth, got, err, want)
			}
		}
	}
}

func TestDeepJSONIsRefused(t *testing.T) {
	suite.Long(t)
	c := connWith(t, "256MiB")
	const deep = `(repeat('[', 200000) || '"INT"' || repeat(']', 200000))`
	for _, call := range []string{
		"json_contains(DEEP, '1')", "json_contains('1', DEEP)", "from_json('1', DEEP)", "json_structure(DEEP)",
		"json_merge_patch(DEEP, DEEP)", "json_normalize(DEEP)", "json_extract(DEEP, '$.**')", "DEEP::JSON",
		"json_set('{}', '$' || repeat('.a', 200000), '1')::VARIANT::TEXT",
		"json_extract('{}', '$' || repeat('.**', 100000))",
	} {
		_, err := c.Text(t.Context(), "SELECT "+strings.ReplaceAll(call, "DEEP", deep))
		if err == nil || !strings.Contains(err.Error(), " is nested ") {
			t.Errorf("%s: got %.200v", call, err)
		}
	}
}
