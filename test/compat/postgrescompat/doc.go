// Package postgrescompat runs small applications with unmodified PostgreSQL drivers, ORMs and tools
// against the kalam binary. It also runs the examples and checks the matrix of docs/reference/drivers.md.
//
// The quick clients need 'make postgres postgres-clients'. 'make postgres-compat' runs all clients.
// The flag -reference runs the same assertions on PostgreSQL, where each must pass.
//
// An application in testdata connects to DATABASE_URL. After each step it prints "ok: NAME", or an
// explanation followed by "failed: NAME". testdata/suites implements 'make postgres-suites'.
package postgrescompat
