package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"
)

// version is the next release. The Makefile reads this line, and adds the commit through the linker.
var version = "v0.4.0-dev"

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), versionLine())
		},
	}
}

// versionLine is what kalam version and kalam --version print.
func versionLine() string {
	return fmt.Sprintf("kalam %s %s %s/%s", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
