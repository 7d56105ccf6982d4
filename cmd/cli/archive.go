package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cluster/archiving"
	"kalamlog.dev/kalam/cluster/backup"
)

// foundArchive is an open location, which is an archive if it has ranges.
type foundArchive struct {
	*archiving.Archive
	ranges []archiving.Range
	// err tells why the ranges are unknown. A backup may still be readable, because that needs no listing.
	err error
}

// findArchive opens a location that holds an archive or backups. The caller closes it.
func findArchive(ctx context.Context, cmd *cobra.Command, location string) (found foundArchive, err error) {
	if found.Archive, err = archiving.Open(location, backup.CommandOptions(progress(cmd))); err != nil {
		return found, err
	}
	found.ranges, found.err = found.Ranges(ctx)
	return found, nil
}

func (a foundArchive) exists() bool { return len(a.ranges) > 0 }

func (a foundArchive) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "STATE\tFROM\tTO\tFIRST\tLAST\tBACKUPS\tCLUSTER\tRANGE")
	for _, r := range a.ranges {
		period := fmt.Sprintf("%s\t%s\t%s\t%s", r.From.Format(archiving.TimeLayout), r.To.Format(archiving.TimeLayout), r.First, r.Last)
		state := "restorable"
		if r.Damage != nil {
			state, period = "damaged", "-\t-\t-\t-"
		} else if r.Holes != nil {
			state = "damaged"
		} else if r.Backups == 0 {
			state = "unfinished"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", state, period, r.Backups, r.Cluster, r.Name)
	}
	return w.Flush()
}

// list is like print, but first looks for missing objects, and names them.
func (a foundArchive) list(ctx context.Context, cmd *cobra.Command) (err error) {
	if a.ranges, err = a.CheckRanges(ctx); err != nil {
		return err
	}
	if err := a.print(cmd.OutOrStdout()); err != nil {
		return err
	}
	for _, r := range a.ranges {
		for _, hole := range r.Holes {
			fmt.Fprintf(cmd.ErrOrStderr(), "Some moments from %s to %s cannot be restored: %v\n",
				r.From.Format(archiving.TimeLayout), r.To.Format(archiving.TimeLayout), hole)
		}
	}
	return nil
}

func (a foundArchive) verify(ctx context.Context, out io.Writer) error {
	if err := a.Verify(ctx); err != nil {
		return err
	}
	if !slices.ContainsFunc(a.ranges, func(r archiving.Range) bool { return r.Backups > 0 }) {
		return errors.New("the archive has no complete base backup")
	}
	fmt.Fprintln(out, "the archive is intact")
	return a.print(out)
}

func (a foundArchive) remove(ctx context.Context, out io.Writer, cluster string, force bool) error {
	err := a.Remove(ctx, cluster, time.Now(), force)
	if err == nil {
		fmt.Fprintln(out, "removed the archive of cluster", cluster)
	}
	return err
}

// restoreFrom restores the backup at location, or the moment of an archive that the flags select.
func restoreFrom(ctx context.Context, cmd *cobra.Command, location string, node backup.Target) (done backup.Restored, _ error) {
	to, err := archiving.ParseTarget(cmd.Flag("to").Value.String(), time.Now())
	if err != nil {
		return done, fmt.Errorf("--to: %w", err)
	}
	to.Source = cmd.Flag("source").Value.String()
	notFound := fmt.Errorf("%s has no archive: --to and --source need the location in a server's archive.url", location)
	if !cmd.Flag("to").Changed && to.Source == "" { // a backup comes first, because it needs no listing
		if done, err = backup.Restore(ctx, location, node); err == nil {
			printAge(cmd, done.Backup)
		}
		if !errors.As(err, new(backup.MissingError)) {
			return done, err
		}
		notFound = err
	}
	a, err := findArchive(ctx, cmd, location)
	if err != nil {
		return done, err
	}
	defer a.Close()
	if !a.exists() {
		return done, errors.Join(a.err, notFound)
	}
	if done, err = a.Restore(ctx, to, node); err == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "This is the database as of %s.\n", time.UnixMicro(done.Backup.Created).UTC().Format(archiving.TimeLayout))
	}
	return done, err
}
