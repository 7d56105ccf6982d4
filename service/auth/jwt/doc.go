// Package jwt verifies JSON Web Tokens (RFC 7519) from identity providers and from services that
// sign tokens for their own users. The verification key is selected by the token's issuer, key ID
// and algorithm. A key is used only with the algorithms that it is intended for: a public key is
// never used as an HMAC secret, and an unsigned token matches no key.
//
// Keys at a URL are fetched in the background. A server starts without them, and keeps its current
// keys while the URL is unavailable.
package jwt
