// Package check validates the history of a chaos run. Its checkers are pure functions that take the
// clients' operations and observations and return the violations of Kalam's guarantees.
package check
