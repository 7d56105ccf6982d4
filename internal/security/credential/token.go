package credential

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"strings"
)

// tokenPrefix begins every API token, so that people and scanners for leaked secrets know one.
const tokenPrefix = "kalam_"

// NewToken returns an API token, the id by which it is known, and what is stored of its secret.
func NewToken() (token, id, hash string) {
	id, secret := strings.ToLower(rand.Text()[:12]), strings.ToLower(rand.Text())
	return tokenPrefix + id + "_" + secret, id, hashOf(secret)
}

// SplitToken returns the id and the secret of an API token. It returns false for any other text.
func SplitToken(token string) (id, secret string, ok bool) {
	rest, ok := strings.CutPrefix(token, tokenPrefix)
	if !ok {
		return "", "", false
	}
	id, secret, ok = strings.Cut(rest, "_")
	return id, secret, ok && id != "" && secret != ""
}

// CheckSecret reports whether a token's secret has the hash that NewToken returned. The secret is
// random and long, so a plain hash is enough.
func CheckSecret(hash, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(hashOf(secret)), []byte(hash)) == 1
}

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}
