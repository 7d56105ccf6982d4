package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/system/clock"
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
