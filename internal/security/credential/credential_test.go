package credential

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestPasswords(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	hash := HashPassword("correct horse")
	if hash == HashPassword("correct horse") {
		t.Error("two hashes of a password are the same: they lack a salt")
	}
	// made with the reference implementation: echo -n password | argon2 somesalt -id -t 2 -m 16 -p 1 -l 24 -e
	const reference = "$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc"
	// of the example in RFC 7677, in the form in which PostgreSQL stores it
	const verifier = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
	for _, c := range []struct {
		hash, password string
		fits           bool
	}{
		{hash, "correct horse", true},
		{hash, "correct horse ", false},
		{hash, "", false},
		{reference, "password", true},
		{reference, "passwort", false},
		{"", "", false},
		{HashOfNothing(), "", false},
		{"$argon2id$v=19$m=65536,t=2,p=1$$", "", false},
		{strings.Replace(hash, "m=65536", "m=2000000000", 1), "correct horse", false},
		{strings.Replace(hash, "m=65536,t=2", "m=1048576,t=16", 1), "correct horse", false},
		{reference[:len(reference)-16], "password", false}, // too short to keep anybody out
		{strings.Replace(hash, "argon2id", "argon2i", 1), "correct horse", false},
		{verifier, "pencil", true},
		{verifier, "pencils", false},
		{strings.Replace(verifier, "4096", "40", 1), "pencil", false},
		{strings.Replace(verifier, "4096", "4000000", 1), "pencil", false},
	} {
		if got := CheckPassword(c.hash, c.password); got != c.fits {
			t.Errorf("%q fits %q: %v", c.password, c.hash, got)
		}
	}
}

func TestTokens(t *testing.T) {
	t.Parallel()
	token, id, hash := NewToken()
	gotID, secret, ok := SplitToken(token)
	if !ok || gotID != id || !CheckSecret(hash, secret) || CheckSecret(hash, secret+"a") || strings.Contains(hash, secret) {
		t.Errorf("%q is the token %q with the secret %q, %v", token, gotID, secret, ok)
	}
	for _, other := range []string{"", "kalam_", "kalam_a", "kalam_a_", "kalam__b", "eyJhbGciOiJIUzI1NiJ9.e30.x"} {
		if _, _, ok := SplitToken(other); ok {
			t.Errorf("%q is taken for a token", other)
		}
	}
}
