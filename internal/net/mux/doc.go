// Package mux multiplexes many small concurrent requests over one WebSocket.
//
// With a separate connection for each outstanding request, every request costs both sides two
// system calls and a wake-up. With this package, concurrent requests share that cost. Transport
// behaves like any other HTTP transport, and delegates to another transport the requests that
// Kalam's WebSocket protocol does not support.
package mux
