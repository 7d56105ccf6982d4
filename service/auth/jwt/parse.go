package jwt

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// parsePEM returns the public keys of a text with PEM blocks: keys or certificates. What a
// certificate says beside its key does not count, since the operator has chosen it.
func parsePEM(id, text string) ([]key, error) {
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, `\n`, "\n") // as environment variables have it
	}
	var keys []key
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		material, err := parseBlock(block)
		if err != nil {
			return nil, err
		}
		k, err := publicKey(id, material)
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, errors.New("there is no PEM block: want -----BEGIN PUBLIC KEY----- or a certificate")
	}
	return keys, nil
}

func parseBlock(block *pem.Block) (any, error) {
	switch block.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		return c.PublicKey, nil
	}
	return nil, fmt.Errorf("a PEM block is called %s: want a PUBLIC KEY or a CERTIFICATE", block.Type)
}

// parseKeys reads what an issuer publishes: a JWK Set (RFC 7517), or an object of certificates in
// PEM by key id, as Google does for Firebase.
func parseKeys(raw []byte) (*keySet, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return nil, fmt.Errorf("not a JSON object: %w", err)
	}
	s := &keySet{}
	var err error
	list, isSet := fields["keys"]
	if isSet {
		s.keys, err = parseSet(list)
	} else {
		s.keys, err = parseCertificates(fields)
	}
	switch {
	case err != nil:
		return nil, err
	case len(s.keys) == 0 && !isSet: // a JWK Set without keys withdraws all of them
		return nil, errors.New("no key in it is for signatures")
	case len(s.keys) > mostKeys:
		return nil, fmt.Errorf("%d keys are in it; %d are the most", len(s.keys), mostKeys)
	}
	return s, nil
}

// parseSet returns the keys of a JWK Set that are for signatures. The others are left out, as the
// RFC wants it: a provider may add kinds of keys at any time. A secret is no key that one
// publishes.
func parseSet(list json.RawMessage) ([]key, error) {
	var raw []json.RawMessage
	if err := json.Unmarshal(list, &raw); err != nil {
		return nil, fmt.Errorf("not a JWK Set: %w", err)
	}
	if raw == nil {
		return nil, errors.New("not a JWK Set: its keys are null")
	}
	var keys []key
	for _, r := range raw {
		var one jose.JSONWebKey
		if err := one.UnmarshalJSON(r); err != nil || one.Use != "" && one.Use != "sig" || !mayVerify(r) {
			continue
		}
		k, err := publicKey(one.KeyID, one.Key)
		if err != nil {
			continue
		}
		if a := jose.SignatureAlgorithm(one.Algorithm); a != "" {
			if !slices.Contains(k.algorithms, a) {
				continue
			}
			k.algorithms = []jose.SignatureAlgorithm{a}
		}
		keys = append(keys, k)
	}
	return keys, nil
}

// mayVerify reports whether the operations of a JWK, if it lists any, include the verification of
// signatures (RFC 7517, section 4.3).
func mayVerify(jwk json.RawMessage) bool {
	var k struct {
		Operations []string `json:"key_ops"`
	}
	return json.Unmarshal(jwk, &k) == nil && (k.Operations == nil || slices.Contains(k.Operations, "verify"))
}

func parseCertificates(fields map[string]json.RawMessage) ([]key, error) {
	var all []key
	for _, id := range slices.Sorted(maps.Keys(fields)) {
		var text string
		if err := json.Unmarshal(fields[id], &text); err != nil {
			return nil, errors.New("neither a JWK Set nor an object of certificates")
		}
		keys, err := parsePEM(id, text)
		if err != nil {
			return nil, fmt.Errorf("the certificate %q: %w", id, err)
		}
		all = append(all, keys...)
	}
	return all, nil
}
