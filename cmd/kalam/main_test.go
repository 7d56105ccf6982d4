package main

import (
	"context"
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/test/fixture"
)

// atOnce is how many tests run at a time unless -parallel says so: most of them wait for servers,
// which wait for their clocks and disks.
const atOnce = "4"

func TestMain(m *testing.M) {
	credential.WeakenForTests()
	if len(os.Args) > 1 && os.Args[1] == "read-file" { // servers of the tests run this program for it
		os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	if err := flag.Set("test.parallel", atOnce); err != nil {
		panic(err)
	}
	journals, err := os.MkdirTemp("", "kalam-journals")
	if err != nil {
		panic(err)
	}
	loadStateDir = func() string { return journals }
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(journals)
		fixture.RemoveBinary()
		os.Exit(code)
	}))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
