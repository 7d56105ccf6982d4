package cli

import (
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/server"
)

func backupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup DIR",
		Short: "Copy all data of a running server into a directory",
		Long: `Copies the log, the state and the Parquet files of a running server into DIR, all as they are at
one position. Writes go on meanwhile. If the command is interrupted, run it again: it continues
where it was. DIR is complete when it has a backup.json. "kalam restore" makes a data directory
from it.

The backup has every write that was acknowledged before it was begun. A node that cannot reach a
majority refuses, unless --stale is given.

DIR may be s3://BUCKET/PREFIX/NAME. Backups with the same prefix share their parts, so only new
parts are uploaded. The variables AWS_ENDPOINT_URL and AWS_REGION select the store.`,
		Args: cobra.ExactArgs(1),
		RunE: runBackup,
	}
	addServerFlags(cmd)
	cmd.Flags().Bool("stale", false, "if the node has no majority, copy what it has, which may lack acknowledged writes")
	cmd.AddCommand(backupListCommand(), &cobra.Command{
		Use:   "verify DIR",
		Short: "Check every file of a backup against its checksum",
		Args:  cobra.ExactArgs(1),
		RunE:  runBackupVerify,
	}, &cobra.Command{
		Use:   "remove URL",
		Short: "Delete a backup from a bucket, with the parts that no other backup needs",
		Args:  cobra.ExactArgs(1),
		RunE:  runBackupRemove,
	})
	return cmd
}

func progress(cmd *cobra.Command) *backup.Progress {
	return backup.NewProgress(cmd.ErrOrStderr(), clock.System{})
}

func runBackup(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	server, err := connect(cmd)
	if err != nil {
		return err
	}
	client := &backup.Client{URL: server.URL, HTTP: server.HTTP, Out: cmd.ErrOrStderr(), Progress: progress(cmd), Stale: boolFlag(cmd, "stale")}
	b, err := client.Fetch(ctx, args[0])
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "The backup has the hashes of passwords and the keys that sign tokens: keep it as safe as the server.")
	fmt.Fprintf(cmd.OutOrStdout(), "backup of cluster %s at position %s: %d parts in %s\n", b.Cluster, b.Position, len(b.Parts), args[0])
	printAge(cmd, b)
	return nil
}

func runBackupVerify(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	b, err := backup.Verify(ctx, args[0], progress(cmd))
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "the backup of cluster %s at position %s is whole: %d parts\n", b.Cluster, b.Position, len(b.Parts))
	printAge(cmd, b)
	return nil
}

func runBackupRemove(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	parts, err := backup.Remove(ctx, args[0], progress(cmd))
	if err == nil {
		fmt.Fprintf(cmd.OutOrStdout(), "removed %s and %d unused parts\n", args[0], parts)
	}
	return err
}

// printAge says which writes a backup has.
func printAge(cmd *cobra.Command, b wire.Backup) {
	begun := time.UnixMicro(b.Created).UTC().Format(time.RFC3339)
	if b.Stale {
		fmt.Fprintf(cmd.OutOrStdout(), "STALE: node %d had no majority at %s, so acknowledged writes may be missing\n", b.Node, begun)
		return
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "The backup was begun at %s.\n", begun)
}

func backupListCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list [DIR]",
		Short: "List the backups in a directory or under s3://BUCKET/PREFIX",
		Long: `Lists the backups in DIR, by default the current directory, oldest first. DIR may be
s3://BUCKET/PREFIX. Only their descriptions are read; "kalam backup verify" checks their contents.`,
		Args: cobra.MaximumNArgs(1),
		RunE: runBackupList,
	}
}

func runBackupList(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	location := "."
	if len(args) > 0 {
		location = args[0]
	}
	all, err := backup.List(ctx, location, progress(cmd))
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tSTATE\tSTARTED\tBYTES\tPOSITION\tCLUSTER")
	for _, b := range all {
		if len(b.About.Parts) == 0 {
			fmt.Fprintf(w, "%s\t%s\t-\t-\t-\t-\n", b.Name, b.State)
			continue
		}
		var bytes int64
		for _, p := range b.About.Parts {
			bytes += p.Bytes
		}
		started := time.UnixMicro(b.About.Created).UTC().Format(time.RFC3339)
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\n", b.Name, b.State, started, bytes, b.About.Position, b.About.Cluster)
	}
	return w.Flush()
}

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
