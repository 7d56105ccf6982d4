package server

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/flusher/autorepair"
	"kalamlog.dev/kalam/flusher/repair"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// fileRepairs connects the components that find, copy and rebuild lost data files.
type fileRepairs struct{ *Server }

func (s fileRepairs) start() {
	s.repairs.Start(autorepair.Options{TableOf: s.tableOf, Repair: s.repairWithOwnCopies, Clock: s.clock, Logger: s.logger.With("part", "flusher")})
	s.stores.add(s.repairs.Close)
}

// tableOf returns the table whose manifest lists a file, or nil.
func (s fileRepairs) tableOf(path string) *catalog.Table {
	v, err := s.core.materializer.View()
	if err != nil {
		return nil
	}
	defer v.Close()
	if sum, _ := manifest.Checksum(v, path); sum == nil {
		return nil
	}
	id, _ := manifest.ParsePath(path)
	return v.Catalog().TableByID(id)
}

func (s fileRepairs) repairTable(ctx context.Context, t *catalog.Table) error {
	_, _, err := s.jobs.Repair(ctx, t, false)
	return err
}

// repairWithOwnCopies also restores the local files of this node. The job checks only the leader's.
func (s fileRepairs) repairWithOwnCopies(ctx context.Context, t *catalog.Table) error {
	if err := s.repairTable(ctx, t); err != nil {
		return err
	}
	v, err := s.core.materializer.View()
	if err != nil {
		return err
	}
	files, err := manifest.Objects(v, t.ID)
	err = errors.Join(err, v.Close())
	for _, f := range files {
		if err == nil && !s.store.IsRemote(f.Path) && s.tableOf(f.Path) != nil {
			_, err = s.restore(ctx, f)
		}
	}
	return err
}

// restore implements flusher.Options.RestoreFile.
func (s fileRepairs) restore(ctx context.Context, f manifest.File) (repair.FileState, error) {
	if intact, err := s.store.Restore(ctx, &f); intact || err != nil {
		return repair.FileIntact, err
	}
	if state := s.cluster.Files().Recover(ctx, f); state != repair.FileIntact {
		return state, context.Cause(ctx)
	}
	if intact, err := s.store.Restore(ctx, &f); !intact {
		return repair.FileUnreachable, err
	}
	return repair.FileIntact, nil
}

// repairNow waits for the repair of the table of a file, and then restores this node's own copy.
func (s fileRepairs) repairNow(ctx context.Context, f manifest.File) (err error) {
	if t := s.tableOf(f.Path); t != nil {
		err = s.repairTable(ctx, t)
	}
	if s.tableOf(f.Path) == nil {
		return nil
	}
	if state, failed := s.restore(ctx, f); state == repair.FileIntact {
		return failed
	}
	return err
}

// replace fetches another node's copy of a local file for a query, or else starts a repair. It does not
// bring back a file that has been replaced or purged.
func (s fileRepairs) replace(ctx context.Context, f manifest.File) error {
	if s.tableOf(f.Path) == nil {
		return nil
	}
	if err := s.cluster.Files().Replace(ctx, f); err != nil {
		s.repairs.Report(f.Path)
		return problem.New(problem.Internal, "data file %s is missing or damaged", f.Path).WithHint(manifest.RepairHint).Because(err)
	}
	return nil
}
