package identity

import (
	"crypto/rand"
	"strconv"
	"strings"
)

const (
	temporaryPrefix = "pg_temp_"
	temporaryRandom = 20 // characters
)

// NewTemporary returns a name for the temporary schema of a session on a node.
func NewTemporary(node uint64) string {
	return temporaryPrefix + strconv.FormatUint(node, 10) + "_" + strings.ToLower(rand.Text()[:temporaryRandom])
}

// TemporaryNode returns the node in a result of NewTemporary. ok is false for any other schema.
func TemporaryNode(schema string) (node uint64, ok bool) {
	rest, ok := strings.CutPrefix(schema, temporaryPrefix)
	if !ok {
		return 0, false
	}
	number, random, _ := strings.Cut(rest, "_")
	node, err := strconv.ParseUint(number, 10, 64)
	return node, err == nil && len(random) == temporaryRandom
}

// IsTemporary reports whether a schema belongs to a session.
func IsTemporary(schema string) bool {
	_, ok := TemporaryNode(schema)
	return ok
}

// ExcludedFrom reports whether a schema belongs to another session. No privilege gives access to it.
func (l *Login) ExcludedFrom(schema string) bool { return IsTemporary(schema) && schema != l.Temporary }
