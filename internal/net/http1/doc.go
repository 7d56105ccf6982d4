// Package http1 sends small HTTP requests on the calling goroutine.
//
// The net/http transport uses two goroutines per connection, one for writing and one for reading.
// For a small request, the handoffs to and from these goroutines take longer than sending the
// request. Transport instead writes the request and reads the response on the caller's goroutine.
// It delegates everything else to net/http, including HTTP/2, proxies, and responses that arrive
// while the request body is still being sent.
package http1
