package backup

import (
	"context"
	"encoding/hex"
	"slices"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
)

// neededFiles returns the data files of a table. A dropped table needs none, although its manifest
// remains until the leader removes it.
func neededFiles(v *materializer.View, t log.TableID) ([]manifest.File, error) {
	if v.Catalog().WasDropped(t) {
		return nil, nil
	}
	return manifest.Files(v, t)
}

// addFiles adds the data files of all tables.
func (s *session) addFiles() error {
	tables, err := manifest.Tables(s.view)
	if err != nil {
		return err
	}
	for _, t := range tables {
		files, err := neededFiles(s.view, t)
		if err != nil {
			return err
		}
		for _, f := range files {
			s.files[f.Path] = f
			s.about.Parts = append(s.about.Parts, wire.BackupPart{Name: f.Path, Bytes: f.Bytes, Sha256: hex.EncodeToString(f.Checksum)})
		}
	}
	return nil
}

// repairAndAbandon handles a missing or damaged data file. If the file is repaired or no table needs it
// any longer, the backup ends with NotFound, so that the client begins one with the current files.
func (p *Part) repairAndAbandon(ctx context.Context) error {
	needed, err := p.isNeeded()
	if err != nil || needed && p.server.o.Repair == nil {
		return err
	}
	if needed {
		if err := p.server.o.Repair(ctx, p.session.files[p.Name]); err != nil {
			return err
		}
	}
	if err := p.server.End(p.session.about.ID); err != nil {
		return err
	}
	return problem.New(problem.NotFound, "the backup was abandoned: data file %s was missing or damaged, and has since been dropped or replaced", p.Name).
		WithHint("begin another backup")
}

func (p *Part) isNeeded() (bool, error) {
	v, err := p.server.o.State.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	table, _ := manifest.ParsePath(p.Name)
	files, err := neededFiles(v, table)
	return slices.ContainsFunc(files, func(f manifest.File) bool { return f.Path == p.Name }), err
}
