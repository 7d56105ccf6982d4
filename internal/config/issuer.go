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
	Issuer            string        `koanf:"issuer" doc:"Exact value of the iss claim in the issuer's tokens. Unless a key or jwks is set, the keys are discovered at this URL (OpenID Connect Discovery). Empty: matches tokens without an iss claim."`
	Audience          []string      `koanf:"audience" doc:"Accepted audiences. A token's aud claim must name one of them. Empty: matches tokens without an aud claim."`
	AuthorizedParties []string      `koanf:"authorized_parties" doc:"Accepted values of the azp claim, which names the client that requested the token. Empty: any client is accepted."`
	Secret            string        `koanf:"secret" secret:"true" doc:"Shared secret for tokens that are signed with HS256, HS384 or HS512. It must be at least 32 bytes long."`
	SecretFile        string        `koanf:"secret_file" doc:"File that contains the shared secret."`
	PublicKey         string        `koanf:"public_key" doc:"Public keys or certificates in PEM format."`
	PublicKeyFile     string        `koanf:"public_key_file" doc:"File that contains the public keys or certificates."`
	JWKS              string        `koanf:"jwks" doc:"URL of the issuer's keys, which are either a JWK Set or a JSON object of certificates. The keys are reloaded every ten minutes, and when a token uses a new key."`
	Algorithms        []string      `koanf:"algorithms" doc:"Accepted signature algorithms, such as RS256. Empty: all algorithms for which the keys are intended."`
	UserClaim         string        `koanf:"user_claim" doc:"Claim that contains the user name, as a path in the syntax of the SQL function jwt()."`
	UserPrefix        string        `koanf:"user_prefix" doc:"Prefix that is added to the user name. Each issuer needs a different prefix, because its users are distinct from those of other issuers. Issuers with the same jwks, secret or public_key may share a prefix."`
	RoleClaim         string        `koanf:"role_claim" doc:"Claim that lists the user's roles, such as realm_access.roles. The user has every listed role that exists on this server."`
	Roles             []string      `koanf:"roles" doc:"Roles that the issuer's tokens may name. Empty: all roles except those with BYPASSRLS."`
	Role              string        `koanf:"role" doc:"Role of users whose tokens name no role."`
	Skew              time.Duration `koanf:"skew" doc:"Maximum difference between the clocks of the issuer and this server."`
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
