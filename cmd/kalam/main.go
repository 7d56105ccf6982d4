// Command kalam is the server and its tools in one binary. Package cli implements the commands.
package main

import (
	"context"
	"os"

	"kalamlog.dev/kalam/cmd/cli"
)

// version is the current or the next release. The Makefile reads this line, and adds the commit through the linker.
var version = "v0.5.0-dev"

func main() {
	os.Exit(cli.Program{Version: version}.Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
