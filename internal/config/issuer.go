package config

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/knadh/koanf/v2"
)

// Issuer says whose tokens are accepted, and what they say of their bearers. It is the section
// [auth.NAME]; there may be several.
type Issuer struct {
	Issuer            string        `koanf:"issuer" doc:"The claim iss of the issuer's tokens, exactly. Its keys are found at this URL (OpenID Connect Discovery) unless a key or jwks is set. Empty: tokens without the claim."`
	Audience          []string      `koanf:"audience" doc:"What the tokens are for, their claim aud: one of these. Empty: tokens without the claim."`
	AuthorizedParties []string      `koanf:"authorized_parties" doc:"Clients that may have asked for the tokens, their claim azp. Empty: any."`
	Secret            string        `koanf:"secret" secret:"true" doc:"The secret of tokens that are signed with HS256, HS384 or HS512. At least 32 bytes."`
	SecretFile        string        `koanf:"secret_file" doc:"A file with the secret."`
	PublicKey         string        `koanf:"public_key" doc:"Public keys or certificates in PEM."`
	PublicKeyFile     string        `koanf:"public_key_file" doc:"A file with them."`
	JWKS              string        `koanf:"jwks" doc:"URL of the issuer's keys: a JWK Set, or a JSON object of certificates. It is read again every ten minutes, and when a token has a new key."`
	Algorithms        []string      `koanf:"algorithms" doc:"Signatures that are accepted, such as RS256. Empty: all that the keys are for."`
	UserClaim         string        `koanf:"user_claim" doc:"The claim that names the user, by the path that jwt() takes in SQL."`
	UserPrefix        string        `koanf:"user_prefix" doc:"What is put before that name. Each issuer needs another one, since its users are others; issuers with the same jwks, secret or public_key may share one."`
	RoleClaim         string        `koanf:"role_claim" doc:"The claim that names the user's roles, such as realm_access.roles. The user has all of them that exist here."`
	Roles             []string      `koanf:"roles" doc:"The roles that the issuer's tokens may name. Empty: all except those with BYPASSRLS."`
	Role              string        `koanf:"role" doc:"The role of users whose tokens name none."`
	Skew              time.Duration `koanf:"skew" doc:"How far the clocks of the issuer and of this server may be apart."`
}

// DefaultIssuer returns an issuer of which nothing is set.
func DefaultIssuer() Issuer { return Issuer{UserClaim: "sub", Skew: time.Minute} }

const issuerSection = "auth."

// exampleIssuer is the issuer in the file that Template returns.
const exampleIssuer = "example"

var issuerName = regexp.MustCompile(`^[a-z0-9_]+$`)

// issuerKeys returns the settings of an issuer, with the values of i as their defaults.
func issuerKeys(name string, i Issuer) []Key {
	return sectionKeys(issuerSection+name, reflect.ValueOf(i))
}

// issuerKey returns the setting of an issuer by its name: auth.NAME.key.
func issuerKey(name string) (Key, bool) {
	rest, ok := strings.CutPrefix(name, issuerSection)
	issuer, _, dotted := strings.Cut(rest, ".")
	if !ok || !dotted || !issuerName.MatchString(issuer) {
		return Key{}, false
	}
	keys := issuerKeys(issuer, DefaultIssuer())
	i := slices.IndexFunc(keys, func(k Key) bool { return k.Name == name })
	if i < 0 {
		return Key{}, false
	}
	return keys[i], true
}

// issuerVariable returns the setting of an issuer by its environment variable. No setting's name
// ends like another one after an underscore, so the name of the issuer may have some too.
func issuerVariable(env string) (Key, bool) {
	rest, ok := strings.CutPrefix(env, envName(issuerSection))
	if !ok {
		return Key{}, false
	}
	for _, k := range issuerKeys("", DefaultIssuer()) {
		_, key, _ := strings.Cut(strings.TrimPrefix(k.Name, issuerSection), ".")
		if issuer, ok := strings.CutSuffix(rest, "_"+strings.ToUpper(key)); ok {
			return issuerKey(issuerSection + strings.ToLower(issuer) + "." + key)
		}
	}
	return Key{}, false
}

// issuersOf returns the issuers of which k has settings, nil if there are none.
func issuersOf(k *koanf.Koanf) (map[string]Issuer, error) {
	var issuers map[string]Issuer
	for name, settings := range k.Cut(strings.TrimSuffix(issuerSection, ".")).Raw() {
		if _, ok := settings.(map[string]any); !ok {
			continue // a setting of [auth] itself
		}
		i := DefaultIssuer()
		if err := k.Unmarshal(issuerSection+name, &i); err != nil {
			return nil, fmt.Errorf("read configuration: %s%s: %w", issuerSection, name, err)
		}
		if issuers == nil {
			issuers = make(map[string]Issuer)
		}
		issuers[name] = i
	}
	return issuers, nil
}

// issuers returns the faults in the settings of issuers that are seen without their keys.
func (c Config) issuers() []error {
	var faults []error
	byClaim := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(c.Issuers)) {
		i := c.Issuers[name]
		section := issuerSection + name
		if other, ok := byClaim[i.Issuer]; ok {
			faults = append(faults, fmt.Errorf("%s.issuer: %s%s has the same; one section may have several keys and audiences", section, issuerSection, other))
		}
		byClaim[i.Issuer] = name
		for _, other := range slices.Sorted(maps.Keys(c.Issuers)) {
			if other < name && c.Issuers[other].UserPrefix == i.UserPrefix && !i.sharesKeys(c.Issuers[other]) {
				faults = append(faults, fmt.Errorf("%s.user_prefix: %s%s has the same, so a user of one could be taken for one of the other: set one such as %q",
					section, issuerSection, other, name+":"))
			}
		}
		if i.UserClaim == "" {
			faults = append(faults, errors.New(section+".user_claim: a claim is needed, such as sub"))
		}
		faults = append(faults, within(section+".skew", i.Skew, 0, time.Hour))
	}
	return faults
}

// sharesKeys reports whether who signs the tokens of i also signs those of j.
func (i Issuer) sharesKeys(j Issuer) bool {
	keys := func(i Issuer) [5]string {
		return [5]string{i.JWKS, i.Secret, i.SecretFile, i.PublicKey, i.PublicKeyFile}
	}
	return keys(i) == keys(j) && keys(i) != [5]string{}
}
