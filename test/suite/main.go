// Command suite summarizes the output of go test -json, which it reads from its standard input. It
// prints the result of each package, the output of failed tests, and the slowest tests.
package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	skipped := flag.String("skipped", "", "write the package and name of each wholly or partly skipped test to this `file`")
	flag.Parse()
	r, err := summarize(os.Stdin, os.Stdout)
	if err == nil && *skipped != "" {
		err = os.WriteFile(*skipped, []byte(strings.Join(r.skipped, "\n")+"\n"), 0o600)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
