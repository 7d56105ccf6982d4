package credential

import (
	"testing"

	"golang.org/x/crypto/argon2"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestPasswordsAreNormalized(t *testing.T) {
	suite.Long(t)
	const composed, decomposed = "caf\u00e9", "cafe\u0301"
	hash := HashPassword(decomposed)
	for password, want := range map[string]bool{composed: true, decomposed: true, "cafe\u0300": false} {
		if CheckPassword(hash, password) != want {
			t.Errorf("%+q: want %v", password, want)
		}
	}
	salt := make([]byte, saltBytes)
	if !CheckPassword(written(salt, argon2.IDKey([]byte(decomposed), salt, passes, memoryKiB, lanes, hashBytes)), decomposed) {
		t.Error("the hash of an earlier release no longer matches")
	}
}
