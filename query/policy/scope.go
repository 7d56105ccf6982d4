package policy

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/rights"
)

// KeyScope returns the suffix of an idempotency key of a caller, or "" if the caller's name is
// enough. sql is the text of the request, if it has one.
//
// The keys of a token's user belong to the name, the issuer and the service that made the token, so
// no renewal applies a request twice. Tenants may use the same name, though, and must not get each
// other's replies. A reply therefore needs the same roles, and one of two sets of claims unchanged:
//   - the claims that the catalog or the request reads, because a provider may put anything into
//     the others;
//   - all claims that are not known to change, because the catalog may change between two attempts.
//
// Neither set has the claims about the session. The rows of a reply are checked against the policies
// again, which covers these.
func (e *Engine) KeyScope(c *identity.Caller, key, sql string) string {
	switch {
	case c.Login.Foreign:
	case c.Name == rights.Anonymous:
		return visitorScope(c, key)
	case c.Name == rights.Root || c.Login.Since == 0:
		return ""
	default: // a later user of the same name is somebody else
		return idempotency.KeyScope(strconv.FormatInt(c.Login.Since, 36))
	}
	catalog := e.state.Catalog()
	var own claimPaths
	if own.addFrom(sql); own.all || len(own.paths) > 0 {
		return scopeOf(&c.Login, e.claimsOf(catalog), own)
	}
	id := scopeKey{c.Login.Claims, c.Login.Role, c.Login.By.Name}
	e.mu.RLock()
	scope, known := e.scopes[id]
	known = known && e.version == catalog.GeneralVersion()
	e.mu.RUnlock()
	if known {
		return scope
	}
	scope = scopeOf(&c.Login, e.claimsOf(catalog), own)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.version == catalog.GeneralVersion() {
		if len(e.scopes) >= maxBound {
			clear(e.scopes)
		}
		e.scopes[id] = scope
	}
	return scope
}

// scopeKey is what a scope depends on, beside the catalog and the request.
type scopeKey struct{ claims, roles, service string }

// randomKey matches the usual spellings of 128 random bits: hexadecimal, UUID and base32.
var randomKey = regexp.MustCompile(`[[:xdigit:]]{32}|[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|^[0-9A-Z]{26}$`)

// visitorScope separates callers who have not signed in by their networks. A random key needs no
// scope, because only its owner knows it, so it stays valid when the owner's address changes.
func visitorScope(c *identity.Caller, key string) string {
	if randomKey.MatchString(key) {
		return ""
	}
	return idempotency.KeyScope(digest(remote.Network(c.Login.Address)))
}

func scopeOf(l *identity.Login, stored, own claimPaths) string {
	roles := slices.Sorted(l.Roles())
	issuer, _ := l.Claim("iss")
	owner, all := digest(l.By.Name, issuer), digest(roles, l.StableClaims(nil))
	if stored.all || own.all {
		return idempotency.KeyScope(owner, all)
	}
	read := l.StableClaims(slices.Concat([]string{"iss"}, stored.paths, own.paths)) // nil would mean all
	return idempotency.KeyScope(owner, digest(roles, read), all)
}

// digest hashes texts, and lists and maps of texts. The result is stored, so a change makes the
// server forget the idempotency keys of these callers.
func digest(values ...any) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// claimPaths is the claims that SQL texts may read.
type claimPaths struct {
	paths []string
	all   bool // some path is not a plain literal
}

// claimCall matches what may be a call of jwt, and captures its argument if that is a literal. A
// comment may come before the parenthesis.
var claimCall = regexp.MustCompile(`(?i)\bjwt"?\s*(?:\(\s*'([^']+)'\s*\)|\(|--|/\*)`)

func (p *claimPaths) addFrom(sql string) {
	if !strings.Contains(strings.ToLower(sql), builtin.ClaimFunction) {
		return
	}
	for _, call := range claimCall.FindAllStringSubmatch(sql, -1) {
		p.paths, p.all = append(p.paths, call[1]), p.all || call[1] == ""
	}
}

// claimsOf returns the claims that policies, views and defaults read.
func (e *Engine) claimsOf(c *catalog.Catalog) claimPaths {
	e.mu.RLock()
	known, version := e.claims, e.version
	e.mu.RUnlock()
	if known != nil && version == c.GeneralVersion() {
		return *known
	}
	var read claimPaths
	for _, v := range c.StoredViews() {
		read.addFrom(v.Query)
	}
	for _, t := range c.Tables() {
		for _, p := range c.Rights().Policies(t.ID) {
			read.addFrom(p.Using)
			read.addFrom(p.Check)
		}
		for _, column := range t.Schema().Columns {
			if d := column.Default; d != nil && d.Func == builtin.ClaimFunction {
				read.paths = append(read.paths, d.Claim)
			}
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.begin(c.GeneralVersion())
	if e.version == c.GeneralVersion() {
		e.claims = &read
	}
	return read
}
