// Package system tests the kalam binary from outside, as child processes: single servers and
// clusters that are killed, run out of disk space, have damaged files, change their members, or
// start on the data directory of an older release (testdata/README.md).
//
// The tests run the binary that KALAM_BINARY names, or build one. Some need strace or redis-server.
// The tests of a full disk need root, and are skipped without it. 'make test-all' runs the package.
//
// The package does not link DuckDB. A test that needs a server or a command in its own process
// belongs in test/integration.
package system
