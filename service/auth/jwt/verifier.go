package jwt

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/go-jose/go-jose/v4"
	lru "github.com/hashicorp/golang-lru/v2"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/auth"
)

const (
	// largestToken is in bytes. A token travels in a header of each request.
	largestToken = 16 << 10
	// mostRemembered is how many tokens are remembered that were good.
	mostRemembered = 4096
)

// Options of New. Zero means the default.
type Options struct {
	Clock  clock.Clock  // default the machine's
	Logger *slog.Logger // default none
	// IsRole reports whether a token may give its bearer a role. listed is true if the settings of the
	// token's issuer name the role. By default a token may give any role.
	IsRole func(name string, listed bool) bool
	// KeysWithdrawn is called when an issuer has stopped publishing keys. It must be quick.
	KeysWithdrawn func()
	// Transport fetches keys. By default it is that of net/http, with the proxy of the environment.
	Transport http.RoundTripper
}

// Verifier checks tokens. It is safe for concurrent use.
type Verifier struct {
	clock     clock.Clock
	isRole    func(string, bool) bool
	withdrawn *withdrawals
	issuers   map[string]*issuer // by the claim iss of their tokens
	good      *lru.Cache[[sha256.Size]byte, verdict]

	fetch   *fetcher
	cancel  context.CancelFunc
	readers sync.WaitGroup // one for each issuer whose keys have a URL
}

// verdict is what is remembered of a token that was good. It holds as long as its issuer's keys are
// the ones that were there then.
type verdict struct {
	bearer
	issuer *issuer
	keys   *keySet
	key    identity.Key // nil for a key of the settings
}

// foreign returns the bearer with those of its roles that exist now, or else the issuer's default.
func (v *Verifier) foreign(t *verdict) auth.Foreign {
	var roles []string
	for _, role := range t.roles {
		if v.isRole(role, len(t.issuer.Roles) > 0 || role == t.issuer.Role) {
			roles = append(roles, role)
		}
	}
	if fallback := t.issuer.Role; len(roles) == 0 && fallback != "" && v.isRole(fallback, true) {
		roles = append(roles, fallback)
	}
	return auth.Foreign{Name: t.name, Role: identity.JoinRoles(roles), Claims: t.claims, Expires: t.expires, Key: t.key}
}

// Key implements auth.Verifier.
func (v *Verifier) Key(id string) identity.Key { return publishedKey{id, v.withdrawn} }

// New returns a Verifier for the tokens of issuers, which are given by the names of their sections.
// It does not wait for keys that have to be fetched. The error joins all settings that are wrong.
// The caller must call Close.
func New(issuers map[string]config.Issuer, o Options) (*Verifier, error) {
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.IsRole == nil {
		o.IsRole = func(string, bool) bool { return true }
	}
	good, err := lru.New[[sha256.Size]byte, verdict](mostRemembered)
	if err != nil {
		return nil, err
	}
	v := &Verifier{clock: o.Clock, isRole: o.IsRole, issuers: make(map[string]*issuer), good: good, fetch: newFetcher(o.Transport)}
	v.withdrawn = &withdrawals{notify: o.KeysWithdrawn}
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(issuers)) {
		i, err := newIssuer(name, issuers[name], v.fetch, o.Logger)
		if err != nil {
			faults = append(faults, err)
			continue
		}
		v.issuers[i.Issuer.Issuer] = i
	}
	if len(faults) > 0 {
		return nil, errors.Join(faults...)
	}
	for _, i := range v.issuers {
		for _, j := range v.issuers {
			if len(j.UserPrefix) > len(i.UserPrefix) && strings.HasPrefix(j.UserPrefix, i.UserPrefix) {
				i.others = append(i.others, j.UserPrefix)
			}
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	v.cancel = cancel
	for _, i := range v.issuers {
		if i.remote != nil {
			i.remote.replaced = func(old, next *keySet) { v.withdrawn.note(i.section, old, next) }
			v.readers.Go(func() { i.remote.run(ctx) })
		}
	}
	return v, nil
}

// Close ends the reading of keys. It returns nil.
func (v *Verifier) Close() error {
	v.cancel()
	v.readers.Wait()
	v.fetch.client.CloseIdleConnections()
	return nil
}

// Verify returns what a token says of its bearer. The error is a *problem.Error: Unauthorized if
// the token is not good, and Timeout if the keys of its issuer could not be read yet. It never
// quotes the token.
func (v *Verifier) Verify(ctx context.Context, token string) (auth.Foreign, error) {
	if len(token) > largestToken {
		return auth.Foreign{}, problem.New(problem.Unauthorized, "the token is longer than %d bytes", largestToken)
	}
	now := clock.Micros(v.clock)
	mark := sha256.Sum256([]byte(token))
	if known, ok := v.good.Get(mark); ok && known.keys == known.issuer.keys() && now < known.expires {
		return v.foreign(&known), nil
	}
	signed, err := jose.ParseSignedCompact(token, signatures)
	if err != nil {
		return auth.Foreign{}, notSigned(err)
	}
	i, err := v.issuerOf(signed.UnsafePayloadWithoutVerification())
	if err != nil {
		return auth.Foreign{}, err
	}
	payload, keys, fingerprint, err := i.open(ctx, signed)
	if err != nil {
		return auth.Foreign{}, err
	}
	mediaType, _ := signed.Signatures[0].Header.ExtraHeaders[jose.HeaderType].(string)
	b, err := i.bearer(payload, mediaType, v.clock.Now())
	if err != nil {
		return auth.Foreign{}, err
	}
	good := verdict{bearer: b, issuer: i, keys: keys}
	if fingerprint != "" {
		good.key = v.Key(keyID(i.section, fingerprint))
	}
	v.good.Add(mark, good)
	return v.foreign(&good), nil
}

// issuerOf returns the issuer that a token says it is from, which is not yet proven.
func (v *Verifier) issuerOf(payload []byte) (*issuer, error) {
	var claims struct {
		Issuer string `json:"iss"`
	}
	if err := decode(payload, &claims); err != nil {
		return nil, err
	}
	i, ok := v.issuers[claims.Issuer]
	switch {
	case ok:
		return i, nil
	case claims.Issuer == "":
		return nil, problem.New(problem.Unauthorized, "the token does not say who has issued it").
			WithHint("it lacks the claim iss, and no section [auth.NAME] has an empty issuer")
	}
	return nil, problem.New(problem.Unauthorized, "the token is from the issuer %.200q, which this server does not know", claims.Issuer).
		WithHint("set it as issuer in a section [auth.NAME] of the configuration, letter for letter")
}

// notSigned says why a text is not a signed token.
func notSigned(err error) error {
	if other, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return problem.New(problem.Unauthorized, "the token's algorithm is %.20q, which is not accepted", other.Got).Because(err)
	}
	return problem.New(problem.Unauthorized, "the token is neither one of this server nor a signed JWT").Because(err)
}
