// Package link is the Go client for a Kalam server. Live queries are iterators of Arrow record
// batches, and writes take effect exactly once, even if they are retried. The client uses HTTP, and
// works the same way in a browser or in Node when it is compiled to WebAssembly.
//
//	client, err := link.New("http://127.0.0.1:2900")
//	for event, err := range client.Subscribe(ctx, "SELECT id, body FROM app.messages WHERE room = 'lobby'").Events() {
//		...
//	}
//
// Record batches are allocated in Go memory and do not need to be released.
package link
