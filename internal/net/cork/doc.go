// Package cork combines small writes to a connection into one system call. Like TCP_CORK it delays
// output only while the writer has announced more, but it works in user space and above TLS.
package cork
