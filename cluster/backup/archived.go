package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Replayer applies entries: *log.Restoring.
type Replayer interface {
	// Replay applies one or more consecutive entries to a Raft group.
	Replay(g log.GroupID, entries []log.Entry) error
	// Groups returns the number of groups, to which entries of the first one can add.
	Groups() int
}

// Archived is a backup together with the entries and data files that follow it.
type Archived interface {
	// Copy writes a part of the backup, or a later data file, to w.
	Copy(ctx context.Context, w io.Writer, p wire.BackupPart) error
	// HasFile reports whether the archive has a data file with this SHA-256.
	HasFile(ctx context.Context, sum string) (bool, error)
	// Replay applies the entries, and returns the time that they lead to, in microseconds.
	Replay(ctx context.Context, to Replayer) (int64, error)
	// Omitted returns the large transactions whose steps the replay must not apply.
	Omitted() []large.ID
	// EndsInCommit is called with the large transactions that the replay has left unfinished.
	// The restore completes those that are decided and not omitted, unless the call fails.
	EndsInCommit(large.Records) error
}

// RestoreArchived is Restore for the backup b in an archive.
func RestoreArchived(ctx context.Context, location string, b wire.Backup, a Archived, t Target) (Restored, error) {
	if err := checkDescription(b); err != nil {
		return Restored{}, &DamagedError{Path: location, Err: err}
	}
	// Which data files are needed is known only after the replay.
	b.Parts = slices.DeleteFunc(slices.Clone(b.Parts), func(p wire.BackupPart) bool { return strings.HasPrefix(p.Name, manifest.DataFolder+"/") })
	return restoreFrom(ctx, &source{about: b, dir: location, archived: a, progress: t.Progress}, t)
}

// replay applies the archived entries, and copies the data files of the resulting state.
func (r *restore) replay(ctx context.Context, l *log.Restoring) (err error) {
	for _, id := range r.source.archived.Omitted() {
		r.state.OmitLarge(id)
	}
	r.backup.Created, err = r.source.archived.Replay(ctx, l)
	if err != nil {
		return fmt.Errorf("replay the log: %w", err)
	}
	if err := r.source.archived.EndsInCommit(r.state.UnfinishedLarge()); err != nil {
		return err
	}
	return r.copyCurrentFiles(ctx)
}

// copyCurrentFiles makes r.backup describe the state, and copies its data files.
func (r *restore) copyCurrentFiles(ctx context.Context) error {
	files, err := manifest.InView(r.state, func(v *materializer.View) ([]manifest.File, error) {
		r.backup.Position = v.Position().String()
		return filesOf(v, log.AllGroups)
	})
	if err != nil {
		return err
	}
	r.backup.Parts = nil
	for _, f := range files {
		r.backup.Parts = append(r.backup.Parts, partOf(f))
	}
	if len(files) > 0 {
		r.target.Progress.end()
		r.target.Progress.begin("restoring data files", r.backup.Parts)
	}
	return r.copyFiles(ctx)
}

// replaceable returns the parts that an interrupted restore in dir may have copied from s.
func (s *source) replaceable(ctx context.Context, dir string) (parts []wire.BackupPart, _ error) {
	if interrupted, err := datadir.IsRestoring(vfs.Default, dir); err != nil || !interrupted || s.archived == nil {
		return s.about.Parts, err
	}
	names, err := objstore.NewDir(vfs.Default, dir).List(manifest.DataFolder)
	for _, name := range names {
		final, known := strings.CutSuffix(name, unfinished)
		if !known {
			if known, err = s.hasCopyOf(ctx, partPath(dir, name)); err != nil {
				return nil, err
			}
		}
		if known && manifest.IsDataFile(name) {
			parts = append(parts, wire.BackupPart{Name: final})
		}
	}
	return parts, err
}

func (s *source) hasCopyOf(ctx context.Context, file string) (bool, error) {
	f, err := os.Open(file)
	if err != nil {
		return false, err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return false, err
	}
	return s.archived.HasFile(ctx, hex.EncodeToString(h.Sum(nil)))
}
