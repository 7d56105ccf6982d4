package idempotency

import (
	"bytes"
	"slices"
	"strings"
)

// KeyScope returns a suffix for idempotency keys that separates callers who have the same name.
// Each owner has separate keys. A batch that repeats a key of its owner is never applied. It gets the
// stored reply if it shares one of the claims with the first batch, and is refused otherwise. No
// argument is empty or contains NUL.
func KeyScope(owner string, claims ...string) string {
	return scopeMark + strings.Join(append([]string{owner}, slices.Compact(claims)...), scopeMark)
}

// SameKeyScope reports whether the callers of two results of KeyScope may get each other's replies.
func SameKeyScope(a, b string) bool {
	x, y := strings.Split(a, scopeMark), strings.Split(b, scopeMark)
	return a == b || len(x) > 2 && len(y) > 2 && x[1] == y[1] && slices.ContainsFunc(x[2:], func(c string) bool { return slices.Contains(y[2:], c) })
}

const scopeMark = "\x00"

// splitKey returns the key under which the reply to an idempotency key is stored, and the claims of
// its KeyScope.
func splitKey(key []byte) (stored, claims []byte) {
	_, scope, _ := bytes.Cut(key, []byte(scopeMark))
	_, claims, found := bytes.Cut(scope, []byte(scopeMark))
	if !found {
		return key, nil
	}
	return key[:len(key)-len(claims)-len(scopeMark)], claims
}

// WithoutScope returns the part of a key that the client has chosen.
func WithoutScope(key string) string {
	key, _, _ = strings.Cut(key, scopeMark)
	return key
}
