// Package integration tests whole servers and the commands that use them, all in the test's process.
// served_test.go has the harness. Tests that kill a server belong in test/system.
package integration

import (
	"context"
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/cmd/cli"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/test/fixture"
)

// atOnce is how many tests run at a time unless -parallel says so: most of them wait for servers,
// which wait for their clocks and disks.
const atOnce = "4"

// kalamProgram runs the commands and servers of the tests.
var kalamProgram = cli.Program{Version: "v0.0.0-test"}

func TestMain(m *testing.M) {
	credential.WeakenForTests()
	if len(os.Args) > 1 && os.Args[1] == "read-file" { // servers of the tests run this program for it
		os.Exit(kalamProgram.Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	if err := flag.Set("test.parallel", atOnce); err != nil {
		panic(err)
	}
	journals, err := os.MkdirTemp("", "kalam-journals")
	if err != nil {
		panic(err)
	}
	kalamProgram.Journals = journals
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
