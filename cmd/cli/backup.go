package cli

import (
	"cmp"
	"errors"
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
		Short: "Check every file of a backup or an archive against its checksum",
		Args:  cobra.ExactArgs(1),
		RunE:  runBackupVerify,
	}, backupRemoveCommand())
	return cmd
}

func backupRemoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove URL",
		Short: "Delete a backup from a bucket, with the parts that no other backup needs",
		Args:  cobra.ExactArgs(1),
		RunE:  runBackupRemove,
	}
	cmd.Flags().String("cluster", "", "delete all data of the cluster with this ID from the archive at URL, which may be a directory")
	cmd.Flags().Bool("force", false, "with --cluster, delete the data even if the cluster has archived within the last minute")
	return cmd
}

func progress(cmd *cobra.Command) *backup.Progress {
	return backup.NewProgress(cmd.ErrOrStderr(), clock.System{})
}

func warnOfEndpoint(cmd *cobra.Command, location string) {
	if warning := backup.EndpointWarning(location); warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "WARNING", warning)
	}
}

func runBackup(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	server, err := connect(cmd)
	if err != nil {
		return err
	}
	warnOfEndpoint(cmd, args[0])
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
	warnOfEndpoint(cmd, args[0])
	a, err := findArchive(ctx, cmd, args[0])
	if err != nil {
		return err
	}
	defer a.Close()
	if a.exists() {
		return a.verify(ctx, cmd.OutOrStdout())
	}
	b, err := backup.Verify(ctx, args[0], progress(cmd))
	if err != nil {
		return errors.Join(err, a.err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "the backup of cluster %s at position %s is whole: %d parts\n", b.Cluster, b.Position, len(b.Parts))
	printAge(cmd, b)
	return nil
}

func runBackupRemove(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	warnOfEndpoint(cmd, args[0])
	a, err := findArchive(ctx, cmd, args[0])
	if err != nil {
		return err
	}
	defer a.Close()
	if cluster := cmd.Flag("cluster"); a.exists() || cluster.Changed {
		return a.remove(ctx, cmd.OutOrStdout(), cluster.Value.String(), boolFlag(cmd, "force"))
	}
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
	cmd := &cobra.Command{
		Use:   "list [DIR]",
		Short: "List the backups in a directory or under s3://BUCKET/PREFIX",
		Long: `Lists the backups in DIR, oldest first, and the ranges of time that an archive in DIR can restore.
DIR may be s3://BUCKET/PREFIX. The default is archive.url, or else the current directory.
A range that lacks objects is shown as damaged. "kalam backup verify" also checks the contents.`,
		Args: cobra.MaximumNArgs(1),
		RunE: runBackupList,
	}
	cmd.Flags().String("config", "", "TOML file with the setting archive.url (or "+config.EnvConfig+")")
	return cmd
}

func runBackupList(cmd *cobra.Command, args []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	location, err := listedLocation(cmd, args)
	if err != nil {
		return err
	}
	warnOfEndpoint(cmd, location)
	all, err := backup.List(ctx, location, progress(cmd))
	if err != nil {
		return err
	}
	a, err := findArchive(ctx, cmd, location)
	if err != nil {
		return err
	}
	defer a.Close()
	if a.exists() {
		if err := a.list(ctx, cmd); err != nil || len(all) == 0 {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout())
	}
	return errors.Join(printBackups(cmd, all), a.err)
}

func listedLocation(cmd *cobra.Command, args []string) (string, error) {
	if len(args) > 0 {
		return args[0], nil
	}
	c, err := loadConfig(cmd)
	return cmp.Or(c.Archive.URL, "."), err
}

func printBackups(cmd *cobra.Command, all []backup.Listed) error {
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
		Use:   "restore [DIR]",
		Short: "Make a data directory from a backup or an archive",
		Long: `Writes the data of the backup in DIR to --data, which must be empty. Every checksum is
verified. Start the node with "kalam serve": it is the only one of a new cluster, to which
"kalam cluster add" adds others. What was written after the backup is not there, and the server
refuses positions from that time.

DIR may be the archive of a server, and defaults to archive.url. The latest moment is restored,
unless --to selects another. "kalam backup list" shows the available ranges.

The new cluster signs tokens with a new key. By default it replaces the original: it accepts the
original's tokens, and uploads tables to the same storages. Use --copy for staging and tests.`,
		Args: cobra.MaximumNArgs(1),
		RunE: runRestore,
	}
	addQuietConfigFlags(cmd)
	cmd.Flags().String("to", "latest", `the moment of an archive: a time ("2027-01-31 14:05", in UTC unless it has an offset), an age ("10 minutes ago") or a position`)
	cmd.Flags().String("source", "", "the cluster or range to restore, if the archive has several databases")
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
	location := c.Archive.URL
	if len(args) > 0 {
		location = args[0]
	}
	if location == "" {
		return errors.New("name the backup or archive to restore, or set archive.url")
	}
	warnOfEndpoint(cmd, location)
	asCopy := boolFlag(cmd, "copy")
	node, err := server.RestoreTarget(c, asCopy, c.Log.Logger(cmd.ErrOrStderr()), progress(cmd))
	if err != nil {
		return err
	}
	done, err := restoreFrom(ctx, cmd, location, node)
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "restored position %s of cluster %s as node %d of the new cluster %s, which starts at position %s\n",
		done.Backup.Position, done.Backup.Cluster, c.Cluster.NodeID, done.Cluster, done.At)
	if asCopy {
		fmt.Fprintln(cmd.ErrOrStderr(), "This is a copy without the original's tokens, sessions and storages. Passwords are unchanged.")
	}
	fmt.Fprintln(cmd.ErrOrStderr(), `Expiry is paused for at least 24 hours after the first start. Run "kalam cluster pause-expiry" `+
		`to keep old data longer, or "kalam cluster resume-expiry" to let it expire.`)
	printWarnings(cmd, done.Warnings)
	return nil
}

func printWarnings(cmd *cobra.Command, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(cmd.OutOrStdout(), "WARNING", w)
	}
}
