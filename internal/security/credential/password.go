// Package credential creates and verifies passwords and API tokens. Only one-way hashes are stored.
package credential

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/text/unicode/norm"
)

// The cost of a hash: the memory that RFC 9106 recommends for small machines, and one pass less.
const (
	passes    = 2
	memoryKiB = 64 << 10
	lanes     = 1
	saltBytes = 16
	hashBytes = 32
)

// mostCost is the most that the hash of a password may cost, as memory in KiB times passes: four
// times as much as one that is made here. Who may set a password may also set its hash, and each
// sign-in pays for it.
const mostCost = 4 * memoryKiB * passes

// newHashKiB is the memory cost of new password hashes.
var newHashKiB uint32 = memoryKiB

// WeakenForTests makes new password hashes cheap to compute, and therefore easy to crack. Call it only
// from TestMain, before any test runs.
func WeakenForTests() { newHashKiB = 64 }

// hashing has one element for each password that is being hashed. Any user may change a password, and
// all that do so at once would take more memory than there is.
var hashing = make(chan struct{}, 2)

// HashPassword returns what is stored of a password: its Argon2id hash in the PHC string format.
// The password is normalized to NFC, because systems encode accented letters differently.
func HashPassword(password string) string {
	hashing <- struct{}{}
	defer func() { <-hashing }()
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // never fails
	return written(salt, argon2.IDKey([]byte(norm.NFC.String(password)), salt, passes, newHashKiB, lanes, hashBytes))
}

// Fingerprint returns the same hash of a secret each time, if the place where it is kept is the same.
// To guess a secret by it takes as long as by HashPassword.
func Fingerprint(secret, place string) []byte {
	salt := sha256.Sum256([]byte(place))
	return argon2.IDKey([]byte(secret), salt[:saltBytes], passes, memoryKiB, lanes, hashBytes)
}

// HashOfNothing returns a hash that no password has. To check a password with it takes as long as
// with any other.
func HashOfNothing() string {
	random := make([]byte, saltBytes+hashBytes)
	_, _ = rand.Read(random) // never fails
	return written(random[:saltBytes], random[saltBytes:])
}

// written returns a hash in the PHC string format.
func written(salt, sum []byte) string {
	encode := base64.RawStdEncoding.EncodeToString
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, newHashKiB, passes, lanes, encode(salt), encode(sum))
}

// CheckPassword reports whether a password has the hash that HashPassword returned, today or in an
// earlier release with other costs, or that a verifier is of it. A hash that is none fits no password.
func CheckPassword(hash, password string) bool {
	if all := ParseVerifiers(hash); all != nil {
		return slices.ContainsFunc(all, func(v Verifier) bool { return v.fits(password) })
	}
	h, ok := decodeHash(hash)
	if !ok {
		return false
	}
	// Earlier releases and other programs hashed the password without normalizing it.
	normal := norm.NFC.String(password)
	return h.matches(normal) || normal != password && h.matches(password)
}

func (h *passwordHash) matches(password string) bool {
	got := argon2.IDKey([]byte(password), h.salt, h.time, h.memory, h.threads, uint32(len(h.sum)))
	return subtle.ConstantTimeCompare(got, h.sum) == 1
}

// IsPasswordHash reports whether a text is a hash that CheckPassword can use: one of Argon2id, or
// verifiers of SCRAM such as those of PostgreSQL.
func IsPasswordHash(text string) bool {
	_, ok := decodeHash(text)
	return ok || isGiven(ParseVerifiers(text))
}

// passwordHash is a decoded PHC string.
type passwordHash struct {
	time, memory uint32
	threads      uint8
	salt, sum    []byte
}

func decodeHash(hash string) (h passwordHash, ok bool) {
	var version int
	parts := strings.Split(hash, "$")
	if len(parts) != 6 || parts[1] != "argon2id" {
		return h, false
	}
	if _, err := fmt.Sscanf(parts[2], "v=%d", &version); err != nil || version != argon2.Version {
		return h, false
	}
	if _, err := fmt.Sscanf(parts[3], "m=%d,t=%d,p=%d", &h.memory, &h.time, &h.threads); err != nil || !h.isPlausible() {
		return h, false
	}
	var err error
	if h.salt, err = base64.RawStdEncoding.DecodeString(parts[4]); err != nil {
		return h, false
	}
	h.sum, err = base64.RawStdEncoding.DecodeString(parts[5])
	return h, err == nil && len(h.sum) >= saltBytes && len(h.sum) <= 2*hashBytes
}

// isPlausible keeps a hash that somebody else made, such as one given in ALTER USER, from taking more
// time or memory than a sign-in may.
func (h *passwordHash) isPlausible() bool {
	return h.memory > 0 && h.time > 0 && h.threads > 0 && uint64(h.memory)*uint64(h.time) <= mostCost
}
