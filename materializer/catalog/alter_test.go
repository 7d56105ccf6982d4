package catalog

import (
	"strings"
	"testing"
)

func TestFreeNameKeepsCharactersWhole(t *testing.T) {
	if got := new(Alteration).FreeName(strings.Repeat("é", 40)); got != strings.Repeat("é", 29) {
		t.Errorf("got %q", got)
	}
}
