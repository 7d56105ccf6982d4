package main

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
		Long: `Writes the data of the backup in DIR to --data, which must be empty. The whole backup is
verified first. Start the node with "kalam serve": it is the only one of a new cluster, to which
"kalam cluster add" adds others. What was written after the backup is not there, and the server
refuses positions from that time.`,
		Args: cobra.ExactArgs(1),
		RunE: runRestore,
	}
	addConfigFlags(cmd)
	cmd.Flags().Int("node-id", config.Default().Cluster.NodeID, "the number of the node, as cluster.node_id in its configuration")
	if err := cmd.Flags().Set("log-level", "warn"); err != nil {
		panic(err) // the flag is ours
	}
	return cmd
}

func runRestore(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	c, err := loadOfflineConfig(cmd)
	if err != nil {
		return err
	}
	done, err := server.Restore(ctx, args[0], c, c.Log.Logger(cmd.ErrOrStderr()), progress(cmd))
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "restored position %s of cluster %s as node %d of the new cluster %s, which starts at position %s\n",
		done.Backup.Position, done.Backup.Cluster, c.Cluster.NodeID, done.Cluster, done.At)
	printAge(cmd, done.Backup)
	printWarnings(cmd, done.Warnings)
	return nil
}

func printWarnings(cmd *cobra.Command, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(cmd.OutOrStdout(), "WARNING", w)
	}
}
