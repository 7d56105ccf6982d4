// Package auth authenticates requests by a password, an API token, a token signed by the server, or
// a token from an identity provider. Package rights decides what the caller may do, and a Service
// only consults it.
//
// Password checks are deliberately expensive. A Service caches successful checks, so later requests
// take microseconds.
package auth
