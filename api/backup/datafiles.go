package backup

import (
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

// abandonIfObsolete handles a missing or damaged data file. If no table needs the file any longer,
// nothing will repair it, so the backup is ended with an error instead of being resumed forever.
func (p *Part) abandonIfObsolete() error {
	v, err := p.server.o.State.View()
	if err != nil {
		return err
	}
	defer v.Close()
	table, _ := manifest.ParsePath(p.Name)
	files, err := neededFiles(v, table)
	if err != nil || slices.ContainsFunc(files, func(f manifest.File) bool { return f.Path == p.Name }) {
		return err
	}
	if err := p.server.End(p.session.about.ID); err != nil {
		return err
	}
	return problem.New(problem.NotFound, "the backup was abandoned: data file %s is missing or damaged, and has since been dropped or replaced", p.Name).
		WithHint("begin another backup, which does not need the file")
}
