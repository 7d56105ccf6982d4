package jwt

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// longestName is in bytes. OpenID Connect allows 255 for the claim sub.
const longestName = 512

// bearer is what a good token says of whoever sends it.
type bearer struct {
	name    string
	roles   []string // that the token names and its issuer may give
	claims  string
	expires int64 // in microseconds
}

// decode reads JSON, and refuses objects that have a key twice: others might read the other one.
func decode(payload []byte, into any) error {
	if err := json.Unmarshal(payload, into); err != nil || !utf8.Valid(payload) {
		return problem.New(problem.Unauthorized, "the token's claims are not a JSON object, or one of them is malformed").Because(err)
	}
	return nil
}

// bearer reads the claims of a token that the issuer has signed, and checks that it is good now and
// here.
func (i *issuer) bearer(payload []byte, mediaType string, now time.Time) (bearer, error) {
	var c struct {
		jwt.Claims

		AuthorizedParty string `json:"azp"`
	}
	var all map[string]any // in which no key is twice, however deep
	var use purpose
	for _, into := range []any{&c, &all, &use} {
		if err := decode(payload, into); err != nil {
			return bearer{}, err
		}
	}
	if err := use.check(mediaType); err != nil {
		return bearer{}, err
	}
	if err := i.checkTimes(&c.Claims, now); err != nil {
		return bearer{}, err
	}
	switch {
	case len(i.Audience)+len(c.Audience) > 0 && !slices.ContainsFunc(i.Audience, c.Audience.Contains):
		return bearer{}, problem.New(problem.Unauthorized, "the token is not for this server but for %.200q", []string(c.Audience)).
			WithHint("what tokens may be for is set in %s.audience", i.section)
	case len(i.AuthorizedParties) > 0 && !slices.Contains(i.AuthorizedParties, c.AuthorizedParty):
		return bearer{}, problem.New(problem.Unauthorized, "the token was given to the client %.200q", c.AuthorizedParty).
			WithHint("clients are set in %s.authorized_parties", i.section)
	}
	b := bearer{claims: string(bytes.TrimSpace(payload)), expires: min(c.Expiry.Time().Add(i.Skew).UnixMicro(), latest*1e6)}
	var err error
	if b.name, err = i.nameIn(b.claims); err != nil {
		return bearer{}, err
	}
	if b.roles, err = i.rolesIn(b.claims); err != nil {
		return bearer{}, err
	}
	return b, nil
}

// latest is the last second of the year 9999. A later time is in milliseconds by mistake.
const latest = 253_402_300_799

// purpose has the claims that tell whether a token is meant for access.
type purpose struct {
	Type         any `json:"typ"` // Keycloak's
	Confirmation any `json:"cnf"`
	Events       any `json:"events"`
}

// check refuses tokens that the issuer has signed for another use (RFC 8725, section 3.11). mediaType
// is the header typ.
func (p purpose) check(mediaType string) error {
	mediaType = strings.TrimPrefix(strings.ToLower(mediaType), "application/")
	events, _ := p.Events.(map[string]any)
	switch {
	case strings.HasSuffix(mediaType, "+jwt") && mediaType != "at+jwt":
		return problem.New(problem.Unauthorized, "the token is not an access token: its type is %.40q", mediaType)
	case p.Type == "Refresh" || p.Type == "Offline" || p.Type == "Logout":
		return problem.New(problem.Unauthorized, "the token is not an access token: its type is %q", p.Type)
	case events["http://schemas.openid.net/event/backchannel-logout"] != nil:
		return problem.New(problem.Unauthorized, "the token is not an access token: it announces a logout")
	case p.Confirmation != nil:
		return problem.New(problem.Unauthorized, "the token is bound to a key of its client (claim cnf), which this server cannot check").
			WithHint("have the issuer give this client plain bearer tokens, without DPoP or mutual TLS")
	}
	return nil
}

func (i *issuer) checkTimes(c *jwt.Claims, now time.Time) error {
	switch {
	case c.Expiry == nil:
		return problem.New(problem.Unauthorized, "the token never expires: it lacks the claim exp")
	case *c.Expiry > latest:
		return problem.New(problem.Unauthorized, "the token's claim exp is not a time in seconds")
	case !now.Before(c.Expiry.Time().Add(i.Skew)):
		return problem.New(problem.Unauthorized, "the token has expired")
	case c.NotBefore != nil && now.Add(i.Skew).Before(c.NotBefore.Time()):
		return problem.New(problem.Unauthorized, "the token is not valid yet")
	}
	return nil
}

// claimOf returns what the path finds in the claims, or nil. It takes the paths of json_extract and
// those of jwt().
func claimOf(claims, path string) (any, error) {
	if path == "" {
		return nil, nil
	}
	v, err := expr.Constant(expr.Call{Name: "json_extract", Args: []expr.Node{expr.Literal{Value: datum.JSONOf(claims)}, expr.Literal{Value: datum.TextOf(path)}}})
	if err != nil {
		return nil, err
	}
	var found string
	if !v.IsNull() {
		found = v.Str()
	} else if found = string(identity.Login{Claims: claims}.RawClaim(path)); found == "" {
		return nil, nil
	}
	d := json.NewDecoder(strings.NewReader(found))
	d.SetNumberType(json.UnmarshalJSONNumber)
	var claim any
	if err := d.Decode(&claim); err != nil {
		return nil, fmt.Errorf("read the claim %s: %w", path, err)
	}
	return claim, nil
}

// nameIn returns the name of the token's user.
func (i *issuer) nameIn(claims string) (string, error) {
	claim, err := claimOf(claims, i.UserClaim)
	if err != nil {
		return "", err
	}
	name := ""
	switch claim := claim.(type) {
	case string:
		name = claim
	case json.Number:
		name = claim.String()
	}
	switch {
	case name == "":
		return "", problem.New(problem.Unauthorized, "the token names no user").WithHint("that is the claim %s, by %s.user_claim", i.UserClaim, i.section)
	case len(name) > longestName || strings.ContainsFunc(name, unicode.IsControl):
		return "", problem.New(problem.Unauthorized, "the token names a user with control characters or more than %d bytes", longestName)
	}
	name = i.UserPrefix + name
	if slices.ContainsFunc(i.others, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
		return "", problem.New(problem.Unauthorized, "the token names a user who could be taken for one of another issuer").
			WithHint("%s.user_prefix tells them apart", i.section)
	}
	return name, nil
}

// rolesIn returns the roles that the token names and the issuer may give.
func (i *issuer) rolesIn(claims string) ([]string, error) {
	claim, err := claimOf(claims, i.RoleClaim)
	if err != nil {
		return nil, err
	}
	several, ok := claim.([]any)
	if !ok {
		several = []any{claim}
	}
	var roles []string
	for _, one := range several {
		role, _ := one.(string)
		if role != "" && !slices.Contains(roles, role) && (len(i.Roles) == 0 || slices.Contains(i.Roles, role)) {
			roles = append(roles, role)
		}
	}
	return roles, nil
}
