package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/server"
)

func restoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore DIR",
		Short: "Make a data directory from a backup",
		Long: `Writes the data of the backup in DIR to --data, which must be empty. Every checksum is
verified. Start the node with "kalam serve": it is the only one of a new cluster, to which
"kalam cluster add" adds others. What was written after the backup is not there, and the server
refuses positions from that time.

The new cluster signs tokens with a new key. By default it replaces the original: it accepts the
original's tokens, and uploads tables to the same storages. Use --copy for staging and tests.`,
		Args: cobra.ExactArgs(1),
		RunE: runRestore,
	}
	addQuietConfigFlags(cmd)
	cmd.Flags().Bool("copy", false, "revoke the original's tokens and sessions, and keep all tables on the local disk instead of in its storages")
	cmd.Flags().Int("node-id", config.Default().Cluster.NodeID, "the number of the node, as cluster.node_id in its configuration")
	return cmd
}

func runRestore(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	c, err := loadOfflineConfig(cmd)
	if err != nil {
		return err
	}
	asCopy := boolFlag(cmd, "copy")
	done, err := server.Restore(ctx, args[0], c, asCopy, c.Log.Logger(cmd.ErrOrStderr()), progress(cmd))
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "restored position %s of cluster %s as node %d of the new cluster %s, which starts at position %s\n",
		done.Backup.Position, done.Backup.Cluster, c.Cluster.NodeID, done.Cluster, done.At)
	if asCopy {
		fmt.Fprintln(cmd.ErrOrStderr(), "This is a copy without the original's tokens, sessions and storages. Passwords are unchanged.")
	}
	printAge(cmd, done.Backup)
	printWarnings(cmd, done.Warnings)
	return nil
}

func printWarnings(cmd *cobra.Command, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(cmd.OutOrStdout(), "WARNING", w)
	}
}
