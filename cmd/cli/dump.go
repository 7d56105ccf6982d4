package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cmd/internal/terminal"
	"kalamlog.dev/kalam/link"
)

const dumpHeader = `-- Kalam definitions. Load them as root into an empty server: kalam sql -f FILE
-- Omitted: rows, passwords, tokens, stored live queries, consumer offsets, Kafka ACLs on groups and
-- transactional IDs, the schema registry, and server settings.
`

func dumpCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dump",
		Short: "Print all definitions as SQL",
		Long: "Prints the roles, schemas, tables, topics, views, queues, indexes, policies and privileges of a\n" +
			"server. It requires an administrator. Rows and passwords are omitted; kalam backup copies those.",
		Example: "  kalam dump > schema.sql\n  kalam sql --url http://other:2900 -f schema.sql",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return runDump(cmd) },
	}
	addServerFlags(cmd)
	return cmd
}

func runDump(cmd *cobra.Command) error {
	client, err := linkClient(cmd)
	if err != nil {
		return err
	}
	results, err := client.Exec(cmd.Context(), "SHOW CREATE ALL", link.IdempotencyKey(""))
	if err != nil {
		return err
	}
	var script strings.Builder
	var warnings []string
	for _, r := range results {
		warnings = append(warnings, r.Warnings...)
		for _, row := range r.Rows {
			var statement string
			if err := json.Unmarshal(row[0], &statement); err != nil {
				return fmt.Errorf("decode a statement: %w", err)
			}
			fmt.Fprintf(&script, "\n%s;\n", statement)
		}
	}
	return printSource(cmd, dumpHeader+script.String(), warnings)
}

// linkClient returns a client for the server of the flags. It does not wait for a server that is down.
func linkClient(cmd *cobra.Command) (*link.Client, error) {
	server, err := connect(cmd)
	if err != nil {
		return nil, err
	}
	return link.New(server.URL, link.HTTPClient(server.HTTP), link.Patience(time.Second))
}

// printSource writes generated text to standard output, and its warnings to standard error.
func printSource(cmd *cobra.Command, text string, warnings []string) error {
	if isTerminal(cmd.OutOrStdout()) {
		lines := strings.Split(text, "\n")
		for i := range lines {
			lines[i] = terminal.Clean(lines[i])
		}
		text = strings.Join(lines, "\n")
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	for _, w := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", terminal.Clean(w))
	}
	return err
}
