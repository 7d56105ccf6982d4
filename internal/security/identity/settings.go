package identity

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// Settings holds the custom settings of a SQL session, such as app.tenant. It is immutable, and nil
// has none.
type Settings struct {
	values map[string]string
	digest digest
	size   int
}

type digest [16]byte

// NewSettings takes ownership of values, whose names are in lower case.
func NewSettings(values map[string]string) *Settings {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text = fmt.Appendf(text, "%s=%d:%s", name, len(values[name]), values[name])
	}
	sum := sha256.Sum256(text)
	return &Settings{values, digest(sum[:]), len(text)}
}

// Values returns the values by name. The map must not be modified.
func (s *Settings) Values() map[string]string {
	if s == nil {
		return nil
	}
	return s.values
}

// Size returns the approximate size of the names and values in bytes.
func (s *Settings) Size() int {
	if s == nil {
		return 0
	}
	return s.size
}
