package wire

import (
	"slices"
	"strings"
	"testing"
)

func TestWarningsHeader(t *testing.T) {
	t.Parallel()
	warnings := []string{"a, b\r\nX: y", "100% é+"}
	value := FormatWarnings(warnings)
	if strings.ContainsAny(value, "\r\né") || !slices.Equal(ParseWarnings(value), warnings) {
		t.Errorf("got %q", value)
	}
	if value := FormatWarnings(slices.Repeat(warnings, 1000)); len(value) > 3000 || !strings.HasSuffix(value, "omitted") {
		t.Errorf("got %q", value)
	}
}
