package credential

import (
	"strconv"
	"strings"
	"time"
)

// The rows of kind Key about the tokens that the server signs.
const (
	SigningKey     = "tokens"         // what they are signed with; without the row all of them are void
	OldSigningKeys = "tokens before"  // what they were signed with, see OldKeys
	SignedSince    = "tokens revoked" // none is good that was signed before, in microseconds
)

// SaltKey is the row of kind Key with the key of Decoy.
const SaltKey = "salts"

// MaxSignedAge is how long a signed token can be valid, and so an old key.
const MaxSignedAge = 24 * time.Hour

// OldKeys are keys that sign nothing any more, with the time until which their tokens are valid, in
// microseconds.
type OldKeys map[string]int64

// ParseOldKeys reads what String returns.
func ParseOldKeys(text string) OldKeys {
	all := OldKeys{}
	for one := range strings.FieldsSeq(text) {
		if key, until, ok := strings.Cut(one, ":"); ok {
			all[key], _ = strconv.ParseInt(until, 10, 64)
		}
	}
	return all
}

func (o OldKeys) String() string {
	var b strings.Builder
	for key, until := range o {
		b.WriteString(key + ":" + strconv.FormatInt(until, 10) + " ")
	}
	return strings.TrimSpace(b.String())
}
