package rights

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// idHeadBytes limits the part of an address in a generated ID, which must fit catalog.MaxNameBytes.
const idHeadBytes = 38

// FoldName returns the form in which sign-up and sign-in compare the names of users.
func FoldName(name string) string { return strings.ToLower(norm.NFC.String(name)) }

// IDPrefix returns the beginning of all user IDs that are generated for an e-mail address.
func IDPrefix(address string) string {
	address = FoldName(address)
	sum := sha256.Sum256([]byte(address))
	return fmt.Sprintf("%s#%x-", strings.ToValidUTF8(address[:min(len(address), idHeadBytes)], ""), sum[:8])
}

// RoleOfAddress returns the role whose ID was generated for an address, or nil.
func (r *Rights) RoleOfAddress(address string) (found *Role) {
	prefix := IDPrefix(address)
	r.roles.Ascend(prefix, func(name string, role *Role) bool {
		if strings.HasPrefix(name, prefix) {
			found = role
		}
		return false
	})
	return found
}
