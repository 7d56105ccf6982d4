// Command kalam is the server and its tools in one binary.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cmd/internal/reach"
)

func main() {
	os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// errSilent ends a command that has printed its error already.
var errSilent = errors.New("failed")

// run executes one command line and returns the exit code: 0, or 1 for any failure.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := rootCommand()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	if away, ok := errors.AsType[*reach.Error](err); ok {
		err = away // without what the command was about to do
	}
	if !errors.Is(err, errSilent) {
		fmt.Fprintln(stderr, "kalam:", err)
	}
	return 1
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "kalam",
		Version:       versionLine(),
		Short:         "An event-sourced streaming database",
		Long:          "Kalam is an event-sourced streaming database: tables, live queries, Kafka topics and Parquet\nfiles are all read from one log.",
		SilenceUsage:  true,
		SilenceErrors: true,

		PersistentPreRunE: checkTextFlags,
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.AddCommand(serveCommand(), sqlCommand(), subscribeCommand(), verifyCommand(), backupCommand(), restoreCommand(), clusterCommand(), certCommand(),
		healthCommand(), configCommand(), versionCommand(), userCommand(), tokenCommand(), loadCommand(), exportCommand(), readFileCommand(),
		dumpCommand(), typesCommand())
	return root
}
