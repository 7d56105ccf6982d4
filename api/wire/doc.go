// Package wire defines the JSON types of the public HTTP interface, which the server and its
// clients share. It imports only the standard library.
package wire
