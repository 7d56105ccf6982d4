// Package remote determines the client address of an HTTP request. It uses the address of the
// connection or, if the connection comes from a trusted proxy, the Forwarded or X-Forwarded-*
// headers.
//
// [Address] is the only function that returns the client address of a request. Per-address limits
// should use [Network] as their key. Both work in any code that runs after the server's first
// handler, which calls [Proxies.Resolve].
package remote
