// Package readiness collects the reasons why a node is not ready. The HTTP server shows them in
// its refusals while the node starts, and afterwards in GET /ready, which fails while there is one.
// Anybody who reaches the port can read them, so they must contain no secrets or data.
package readiness
