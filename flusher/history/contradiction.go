package history

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Contradiction is an intact data file that has a different change at an offset than the log. Either
// the replica that wrote the file had diverged, or this one has.
type Contradiction struct {
	Path      string
	Partition log.PartitionID
	Offset    log.Offset
}

func (c Contradiction) String() string {
	return fmt.Sprintf("data file %s differs from the log at offset %d of partition %d", c.Path, c.Offset, c.Partition)
}

// Contradictions returns the first contradiction of each data file of t. It reads only the runs whose
// changes are still in the log. It decodes no values, because the changes of different log entries
// differ in their timestamps.
func Contradictions(ctx context.Context, v *materializer.View, l host.LogReader, s objstore.Store, t *catalog.Table) ([]Contradiction, error) {
	table, err := Read(v, t)
	if err != nil {
		return nil, err
	}
	h := &History{view: v, log: l, files: fileset.NewReader(s, fileset.SkipValues)}
	var found []Contradiction
	for p := range log.PartitionID(t.Partitions) {
		r := &reader{history: h, ctx: ctx, table: t, partition: log.Partition{Table: t.ID, ID: p}, manifest: table.Manifest}
		if found, err = r.appendContradictions(found, table.LogStarts[p]); err != nil {
			return nil, fmt.Errorf("compare the data files of %s with the log: %w", t.QualifiedName(), err)
		}
	}
	return found, nil
}

func (r *reader) appendContradictions(found []Contradiction, start log.Offset) ([]Contradiction, error) {
	p := r.partition.ID
	runs := slices.DeleteFunc(r.manifest.Runs(), func(run manifest.Run) bool { return run.Offsets[p].Last < start })
	for row, err := range r.history.files.Rows(r.table, runs, p) {
		if err != nil {
			return nil, err
		}
		if row.Offset < start || r.manifest.Removed.Contains(p, row.Offset) {
			continue
		}
		r.next = row.Offset
		switch c, err := r.logged(); {
		case problem.Is(err, problem.Trimmed): // retention continues meanwhile
			start = r.history.log.Start(r.partition)
		case err != nil:
			return nil, err
		case row.Meta != fileset.MetaOf(&c) && !slices.ContainsFunc(found, func(c Contradiction) bool { return c.Path == row.File.Path }):
			found = append(found, Contradiction{Path: row.File.Path, Partition: p, Offset: row.Offset})
		}
	}
	return found, nil
}
