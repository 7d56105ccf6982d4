// Package cli implements the commands of kalam. It is not a public interface: only cmd/kalam and
// test/integration import it.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cmd/internal/reach"
)

// Program is the kalam command.
type Program struct {
	Version  string
	Journals string // the folder for the journals of loads; by default, one in the user's cache
}

// errSilent ends a command that has printed its error already.
var errSilent = errors.New("failed")

// Run executes one command line and returns the exit code: 0, or 1 for any failure.
func (p Program) Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := p.Command()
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

// Command returns the tree of all commands.
func (p Program) Command() *cobra.Command {
	root := &cobra.Command{
		Use:           "kalam",
		Version:       fmt.Sprintf("kalam %s %s %s/%s", p.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH),
		Short:         "An event-sourced streaming database",
		Long:          "Kalam is an event-sourced streaming database: tables, live queries, Kafka topics and Parquet\nfiles are all read from one log.",
		SilenceUsage:  true,
		SilenceErrors: true,

		PersistentPreRunE: checkTextFlags,
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.AddCommand(p.serveCommand(), sqlCommand(), subscribeCommand(), verifyCommand(), backupCommand(), restoreCommand(), clusterCommand(), certCommand(),
		healthCommand(), triggerCommand(), configCommand(), versionCommand(), userCommand(), tokenCommand(), loadCommand(p.Journals), exportCommand(), readFileCommand(),
		dumpCommand(), typesCommand())
	return root
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), cmd.Root().Version)
		},
	}
}

// boolFlag returns the value of a Boolean flag that cmd has declared.
func boolFlag(cmd *cobra.Command, name string) bool { return cmd.Flag(name).Value.String() == "true" }

// checkTextFlags refuses names and values that are not UTF-8. File names may be any bytes.
func checkTextFlags(cmd *cobra.Command, _ []string) error {
	for _, name := range []string{"param", "namespace", "name", "table", "key", "rejects", "user"} {
		if f := cmd.Flags().Lookup(name); f != nil {
			if err := checkUTF8("--"+name, f.Value.String()); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkUTF8 refuses texts whose invalid bytes JSON would replace. It does not quote them, since
// they may be passwords.
func checkUTF8(what string, texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return fmt.Errorf("%s is not valid UTF-8: convert it from its encoding, such as windows-1252", what)
		}
	}
	return nil
}
