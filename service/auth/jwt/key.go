package jwt

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"slices"

	"github.com/go-jose/go-jose/v4"
)

// signatures are the algorithms that tokens may be signed with.
var signatures = slices.Concat(hmacs, []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}, ofRSA)

var (
	hmacs = []jose.SignatureAlgorithm{jose.HS256, jose.HS384, jose.HS512}
	ofRSA = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
)

const (
	smallestRSA    = 2048 // bits
	smallestSecret = 32   // bytes
	mostKeys       = 100  // of an issuer
)

// key checks signatures.
type key struct {
	id          string // the tokens' kid; empty: fits all tokens
	algorithms  []jose.SignatureAlgorithm
	material    any    // *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey, or a secret as []byte
	fingerprint string // of a public key (RFC 7638)
}

// keySet are the keys of an issuer. It is immutable.
type keySet struct{ keys []key }

// publicKey returns a key for what its kind of public keys can sign.
func publicKey(id string, material any) (key, error) {
	k := key{id: id, material: material}
	switch m := material.(type) {
	case *rsa.PublicKey:
		if m.N.BitLen() < smallestRSA {
			return key{}, fmt.Errorf("an RSA key of %d bits; want %d or more", m.N.BitLen(), smallestRSA)
		}
		k.algorithms = ofRSA
	case *ecdsa.PublicKey:
		switch m.Curve {
		case elliptic.P256():
			k.algorithms = []jose.SignatureAlgorithm{jose.ES256}
		case elliptic.P384():
			k.algorithms = []jose.SignatureAlgorithm{jose.ES384}
		case elliptic.P521():
			k.algorithms = []jose.SignatureAlgorithm{jose.ES512}
		default:
			return key{}, fmt.Errorf("a key on the curve %s, which no algorithm uses", m.Curve.Params().Name)
		}
	case ed25519.PublicKey:
		k.algorithms = []jose.SignatureAlgorithm{jose.EdDSA}
	default:
		return key{}, fmt.Errorf("%T is not the public key of a signature", material)
	}
	sum, err := (&jose.JSONWebKey{Key: material}).Thumbprint(crypto.SHA256)
	k.fingerprint = base64.RawURLEncoding.EncodeToString(sum)
	return k, err
}

// secretKey returns a key for the HMACs that are no longer than the secret (RFC 7518, 3.2).
func secretKey(secret string) key {
	k := key{material: []byte(secret)}
	for i, size := range []int{32, 48, 64} {
		if len(secret) >= size {
			k.algorithms = append(k.algorithms, hmacs[i])
		}
	}
	return k
}

// knows reports whether a key of the set has the id of a token. A token without one may be of any.
func (s *keySet) knows(id string) bool {
	return id != "" && slices.ContainsFunc(s.keys, func(k key) bool { return k.id == id })
}

// open returns the payload of a token if a key has signed it. fits is false if none of the keys is
// for such a token.
func (s *keySet) open(token *jose.JSONWebSignature) (payload []byte, fingerprint string, fits bool) {
	header := token.Signatures[0].Header
	for _, k := range s.keys {
		if k.id != "" && header.KeyID != "" && k.id != header.KeyID || !slices.Contains(k.algorithms, jose.SignatureAlgorithm(header.Algorithm)) {
			continue
		}
		fits = true
		if payload, err := token.Verify(k.material); err == nil {
			return payload, k.fingerprint, true
		}
	}
	return nil, "", fits
}

// only returns the set with what is left of its keys if no other algorithms are accepted.
func (s *keySet) only(accepted []jose.SignatureAlgorithm) *keySet {
	if len(accepted) == 0 {
		return s
	}
	left := &keySet{}
	for _, k := range s.keys {
		k.algorithms = slices.DeleteFunc(slices.Clone(k.algorithms), func(a jose.SignatureAlgorithm) bool { return !slices.Contains(accepted, a) })
		if len(k.algorithms) > 0 {
			left.keys = append(left.keys, k)
		}
	}
	return left
}
