// Package suite assigns tests to the three runs of the test suite:
//
//   - make test passes -short. It needs neither root nor other programs.
//   - CI adds the tests that call [Long] or [Needs].
//   - make test-all adds the tests that call [Exhaustive], as does a plain go test.
package suite

import (
	"os"
	"testing"
)

// Needs omits a test that needs an outside program from make test. In the other runs, the test must
// fail if the program is missing.
func Needs(t testing.TB, program string) {
	t.Helper()
	if testing.Short() {
		t.Skipf("needs %s: make test-all runs it", program)
	}
}

// Long omits a test from make test. It is meant for tests that take several seconds.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("long: make test-all runs it")
	}
}

// Exhaustive omits a test from make test and from CI, which sets EXHAUSTIVE=no. It is meant for
// sweeps and random runs over behavior that other tests also cover.
func Exhaustive(t testing.TB) {
	t.Helper()
	if !isExhaustive() {
		t.Skip("exhaustive: make test-all runs it")
	}
}

// Size returns full in make test-all, and sample in make test and in CI.
func Size[T any](sample, full T) T {
	if isExhaustive() {
		return full
	}
	return sample
}

func isExhaustive() bool { return !testing.Short() && os.Getenv("EXHAUSTIVE") != "no" }
