// Package linktest runs servers for the tests of the clients, including those that run in Node and
// in browsers. A test can kill a server, restart it at the same address, and close its connections.
// The package is not part of the server.
package linktest
