package cli

import (
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cluster/backup"
)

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
