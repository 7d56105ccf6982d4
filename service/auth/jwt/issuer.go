package jwt

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/problem"
)

// issuer is an issuer of tokens with its keys.
type issuer struct {
	config.Issuer

	section  string // auth.NAME
	accepted []jose.SignatureAlgorithm
	fixed    *keySet  // of the configuration
	remote   *remote  // nil: all keys are fixed
	others   []string // longer prefixes, with which the names of other issuers' users begin
}

// newIssuer returns the issuer of the section auth.name. The error names the setting that is wrong.
func newIssuer(name string, c config.Issuer, f *fetcher, logger *slog.Logger) (*issuer, error) {
	i := &issuer{Issuer: c, section: "auth." + name, fixed: &keySet{}}
	for _, a := range c.Algorithms {
		if !slices.Contains(signatures, jose.SignatureAlgorithm(a)) {
			return nil, i.fault("algorithms", fmt.Errorf("%q is not one of %v", a, signatures))
		}
		i.accepted = append(i.accepted, jose.SignatureAlgorithm(a))
	}
	for setting, path := range map[string]string{"user_claim": c.UserClaim, "role_claim": c.RoleClaim} {
		if _, err := claimOf("{}", path); err != nil {
			return nil, i.fault(setting, err)
		}
	}
	if err := errors.Join(i.addSecret(), i.addPublicKeys()); err != nil {
		return nil, err
	}
	logger = logger.With("issuer", i.section)
	switch {
	case c.JWKS != "":
		u, err := parseURL(c.JWKS)
		if err != nil {
			return nil, i.fault("jwks", err)
		}
		i.remote = newRemote(func(ctx context.Context) (*keySet, error) { return f.keysAt(ctx, u) }, logger)
	case len(i.fixed.keys) == 0:
		if _, err := parseURL(c.Issuer); err != nil {
			return nil, fmt.Errorf("%s: it has no secret, public_key or jwks, so its keys are looked for at issuer: %w", i.section, err)
		}
		i.remote = newRemote(func(ctx context.Context) (*keySet, error) { return f.keysOf(ctx, c.Issuer) }, logger)
	}
	i.fixed = i.fixed.only(i.accepted)
	if i.remote == nil && len(i.fixed.keys) == 0 {
		return nil, i.fault("algorithms", errors.New("no key of the issuer is for these"))
	}
	return i, nil
}

func (i *issuer) fault(setting string, err error) error {
	return fmt.Errorf("%s.%s: %w", i.section, setting, err)
}

// oneOf returns a setting that may stand in a file instead, and the name by which it was set.
func (i *issuer) oneOf(setting, value, file string) (text, set string, err error) {
	switch {
	case file == "":
		return value, setting, nil
	case value != "":
		return "", "", i.fault(setting, fmt.Errorf("%s_file is set too", setting))
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		return "", "", i.fault(setting+"_file", err)
	}
	return strings.TrimRight(string(raw), "\r\n"), setting + "_file", nil
}

func (i *issuer) addSecret() error {
	secret, set, err := i.oneOf("secret", i.Secret, i.SecretFile)
	switch {
	case err != nil:
		return err
	case secret == "" && set == "secret":
		return nil
	case strings.HasPrefix(secret, "-----BEGIN "):
		return i.fault(set, errors.New("this is a key in PEM and no secret: set it as public_key"))
	case len(secret) < smallestSecret:
		return i.fault(set, fmt.Errorf("it has %d bytes; want %d or more, as of openssl rand -hex 32", len(secret), smallestSecret))
	}
	i.fixed.keys = append(i.fixed.keys, secretKey(secret))
	return nil
}

func (i *issuer) addPublicKeys() error {
	text, set, err := i.oneOf("public_key", i.PublicKey, i.PublicKeyFile)
	if err != nil || text == "" && set == "public_key" {
		return err
	}
	keys, err := parsePEM("", text)
	if err != nil {
		return i.fault(set, err)
	}
	i.fixed.keys = append(i.fixed.keys, keys...)
	return nil
}

// keys returns the keys that may change, nil if there are none yet.
func (i *issuer) keys() *keySet {
	if i.remote == nil {
		return nil
	}
	return i.remote.keys.Load()
}

// open returns the payload of a token that the issuer has signed, the keys that were there, and the
// fingerprint of the key if it is a published one.
func (i *issuer) open(ctx context.Context, token *jose.JSONWebSignature) (payload []byte, keys *keySet, fingerprint string, err error) {
	payload, _, fits := i.fixed.open(token)
	if payload != nil || i.remote == nil {
		return payload, i.keys(), "", i.verdict(payload, fits, token)
	}
	keys = i.keys()
	if keys == nil || !keys.knows(token.Signatures[0].Header.KeyID) {
		i.remote.renew(ctx)
		keys = i.keys()
	}
	if keys == nil {
		return nil, nil, "", problem.New(problem.Timeout, "the keys of the token's issuer could not be read yet").
			WithHint("try again; the server's log says what is wrong with %s", i.section)
	}
	payload, fingerprint, fitsOthers := keys.only(i.accepted).open(token)
	return payload, keys, fingerprint, i.verdict(payload, fits || fitsOthers, token)
}

// verdict returns the error for a token that no key of the issuer has signed.
func (i *issuer) verdict(payload []byte, fits bool, token *jose.JSONWebSignature) error {
	switch {
	case payload != nil:
		return nil
	case fits:
		return problem.New(problem.Unauthorized, "the token's signature is wrong")
	}
	return problem.New(problem.Unauthorized, "its issuer has no key for the token").
		WithHint("it is signed with %s; the issuer's settings are %s", token.Signatures[0].Header.Algorithm, i.section)
}
