// Package session holds the state of SQL sessions: their transactions, savepoints and settings, and
// what other sessions can see of them. It runs the statements that control a transaction, and
// passes all others to a Runner.
package session
