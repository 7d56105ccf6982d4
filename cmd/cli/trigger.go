package cli

import (
	"io"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/service/connector/pgsource"
)

func triggerCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "subscription-trigger",
		Short:   "Print the SQL that lets a PostgreSQL database announce its schema changes",
		Long:    "A superuser runs it once in the source of a subscription, which needs PostgreSQL 15 or later.",
		Example: `  kalam subscription-trigger | psql "$SOURCE"`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), pgsource.TriggerScript())
			return err
		},
	}
}
