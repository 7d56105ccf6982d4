// Package keycloak tests authentication with a real identity provider. `make identity` downloads
// Keycloak. The test starts it on loopback, signs a user in as a browser would, and sends the
// user's tokens to a real kalam process, before and after Keycloak rotates its keys. The regular
// tests instead read tokens and keys in the formats of several providers (service/auth/jwt).
package keycloak
