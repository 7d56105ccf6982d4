// Package readiness collects the reasons why a node is not ready. During startup, the HTTP server
// includes them in its error responses. After startup, it reports them in GET /ready, which fails
// as long as any reason remains. Anyone who can reach the port can read the reasons, so they must
// not contain secrets or data.
package readiness
