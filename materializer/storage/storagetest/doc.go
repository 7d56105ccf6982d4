// Package storagetest contains the conformance tests for storage.Backend. The tests of every
// backend run them.
package storagetest
