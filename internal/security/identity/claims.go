package identity

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unique"
)

// Role returns the value of current_role(): of a user of this server its name, of others the first role
// that their token names, else the one that everybody has who has signed in.
func (c Caller) Role() string {
	switch {
	case !c.Login.Foreign:
		return c.Name
	case c.Login.Role != "":
		return c.Login.FirstRole()
	}
	return "authenticated"
}

// Claim returns a claim of the caller's token. The path is dotted, as in "app.tenant" and "roles.0",
// or a JSONPath, as in "$.app.tenant" and "$.roles[0]". A text is returned without its quotes,
// anything else as JSON.
func (l Login) Claim(path string) (string, bool) {
	v := l.RawClaim(path)
	// A statement may ask for a claim very many times; the results then share their memory.
	return unique.Make(textOf(v)).Value(), v != nil
}

// RawClaim is like Claim, but returns JSON, or nil if there is no such claim.
func (l Login) RawClaim(path string) json.RawMessage { return l.rawClaims()[dotted(path)] }

// AllClaims returns the result of Claim for each dotted path. If two claims have the same path,
// because "a.b" can be one name or two, the outer one is returned.
func (l Login) AllClaims() map[string]string {
	all := map[string]string{}
	for path, v := range l.rawClaims() {
		all[path] = textOf(v)
	}
	return all
}

// StableClaims returns AllClaims without those that differ between two tokens of the same person.
// If paths is not nil, it returns only the claims that Claim finds for them.
func (l Login) StableClaims(paths []string) map[string]string {
	wanted := map[string]bool{}
	for _, path := range paths {
		wanted[dotted(path)] = true
	}
	claims := l.AllClaims()
	maps.DeleteFunc(claims, func(path, _ string) bool {
		name, _, _ := strings.Cut(path, ".")
		return slices.Contains(sessionClaims, name) || paths != nil && !wanted[path]
	})
	return claims
}

// sessionClaims describe a token or a sign-in, in the standards and at common providers.
var sessionClaims = strings.Fields(`exp iat nbf jti nonce auth_time at_hash c_hash s_hash rt_hash acr amr aal
	sid session_id session_state origin_jti event_id uti rh aio fva`)

// PathStep is a regular expression for a step of a JSONPath that is an index or a quoted name, and
// has the index or name in one of its three groups. A JSONPath becomes a dotted path when a dot and
// that group replace each such step, and the leading "$." is removed.
const PathStep = `\[(\d+)\]|\."([^"]*)"|\[["']([^"']*)["']\]`

var pathStep = regexp.MustCompile(PathStep)

func dotted(path string) string {
	if !strings.HasPrefix(path, "$.") && !strings.HasPrefix(path, "$[") {
		return path
	}
	return pathStep.ReplaceAllString(path, ".$1$2$3")[len("$."):]
}

func textOf(v json.RawMessage) (text string) {
	if json.Unmarshal(v, &text) != nil {
		return string(v)
	}
	return text
}

func (l Login) rawClaims() map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	if l.Claims != "" {
		addClaims(all, "", json.RawMessage(l.Claims), 0)
	}
	return all
}

// maxClaimDepth bounds what deeply nested claims take, as each level repeats what is below it.
const maxClaimDepth = 8

func addClaims(all map[string]json.RawMessage, before string, raw json.RawMessage, depth int) {
	if depth == maxClaimDepth {
		return
	}
	object := map[string]json.RawMessage{}
	if json.Unmarshal(raw, &object) != nil {
		var list []json.RawMessage
		if json.Unmarshal(raw, &list) != nil {
			return
		}
		for i, v := range list {
			object[strconv.Itoa(i)] = v
		}
	}
	for name, v := range object {
		if _, taken := all[before+name]; !taken && string(v) != "null" {
			all[before+name] = v
		}
	}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		addClaims(all, before+name+".", object[name], depth+1)
	}
}
