package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/server"
)

const acceptLossFlag = "accept-data-loss"

func clusterInitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Found a new cluster, if cluster.auto_init is off",
		Long: `Run this once, on one node, with that node's settings. The node may be running already or be
started later. It founds the cluster as soon as all nodes in cluster.peers answer that they are
empty, and discards the request if it finds an existing cluster.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := loadOfflineConfig(cmd)
			if err != nil {
				return err
			}
			if err := cluster.Init(c.Server.Data); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "node %d in %s founds the cluster as soon as it and its peers run\n", c.Cluster.NodeID, c.Server.Data)
			return nil
		},
	}
	addConfigFlags(cmd)
	return cmd
}

func clusterRecoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Make a stopped node the only member of a new cluster, after a majority is lost for good",
		Long: `Run this on one surviving node, with that node's settings, while all nodes are stopped. The node
keeps everything that it has received. Writes that reached only the other nodes are lost, and those
nodes can return only with empty data directories. Without --accept-data-loss the command only checks
and reports.`,
		Args: cobra.NoArgs,
		RunE: runRecover,
	}
	addQuietConfigFlags(cmd)
	cmd.Flags().Bool(acceptLossFlag, false, "give up the writes and data files that only the other nodes have")
	return cmd
}

func runRecover(cmd *cobra.Command, _ []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	c, err := loadOfflineConfig(cmd)
	if err != nil {
		return err
	}
	accept := boolFlag(cmd, acceptLossFlag)
	defer announceCheck(cmd, "this node is checking its data")()
	done, err := server.Recover(ctx, c, c.Log.Logger(cmd.ErrOrStderr()), accept, func(warnings []string) { printWarnings(cmd, warnings) })
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "recovered position %s of cluster %s as node %d of the new cluster %s, which starts at position %s\n",
		done.Backup.Position, done.Backup.Cluster, done.Node, done.Cluster, done.At)
	if done.MissingFiles != "" {
		fmt.Fprintf(cmd.OutOrStdout(), "this node has no intact copy of %s: before you empty the other nodes, copy the files from the folder data of one of them or of a backup\n", done.MissingFiles)
	}
	return nil
}
