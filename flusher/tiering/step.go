package tiering

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/flusher/commit"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/tier"
)

// step is one commit of a topic's segments. The caller of run holds the lock of the table.
type step struct {
	*Manager
	table    *catalog.Table
	number   int64 // of the commit
	place    manifest.Place
	segments tier.Listing

	removed  []manifest.Segment // from the start of their partitions
	uploads  []upload
	moves    []manifest.Segment
	rebuilds []manifest.Segment // from the log
	emptied  []remnant
	bytes    int64 // to be written, roughly

	folder string
	added  []manifest.Segment
}

// remnant is a lost segment, which is replaced by one that has only the batches from the offset logged on.
type remnant struct {
	manifest.Segment
	logged log.Offset
}

// upload is the batches of a partition from the one at from to before end.
type upload struct {
	partition log.Partition
	from, end log.Offset
}

func (s *step) size() int {
	return len(s.removed) + len(s.uploads) + len(s.moves) + len(s.rebuilds) + len(s.emptied)
}

func (s *step) isEmpty() bool { return s.size() == 0 }

func (s *step) isFull() bool { return s.size() >= stepSegments || s.bytes >= stepBytes }

func (s *step) run(ctx context.Context) error {
	s.folder = s.place.Mark(manifest.Folder(s.table, s.number, uuid.NewString()))
	replaced := slices.Concat(s.removed, s.moves, s.rebuilds)
	for i := range s.emptied {
		replaced = append(replaced, s.emptied[i].Segment)
	}
	err := s.writeAll(ctx)
	if err == nil {
		err = s.options.Commits.Replicate(ctx, filesOf(s.added))
	}
	var b *mutation.Batch
	if err == nil {
		b, err = host.Read(s.node, func(v *materializer.View) (*mutation.Batch, error) { return s.batch(v, replaced) })
	}
	if err != nil {
		for i := range s.added {
			err = errors.Join(err, s.node.Store.Delete(s.added[i].Path))
		}
		return err
	}
	// The outcome of a failed write may be unknown. Its files are garbage once another commit has its number.
	if _, err := s.node.Writer.Write(ctx, b); err != nil {
		return err
	}
	s.options.Commits.Replaced(filesOf(replaced))
	return nil
}

func filesOf(segments []manifest.Segment) (files []manifest.File) {
	for i := range segments {
		files = append(files, segments[i].File)
	}
	return files
}

// batch returns the commit. It also moves the start of partitions past their removed segments, which lets
// their aborted transactions be forgotten.
func (s *step) batch(v *materializer.View, replaced []manifest.Segment) (*mutation.Batch, error) {
	last, err := manifest.Version(v, s.table.ID)
	if err == nil && last != s.number-1 {
		err = problem.New(problem.VersionConflict, "another job has changed the files of %s", s.table.QualifiedName())
	}
	if err := errors.Join(err, commit.CheckStorage(v.Catalog(), filesOf(s.added))); err != nil {
		return nil, err
	}
	b, err := manifest.ChangeSegments(v, s.table, s.added, replaced)
	for i := 0; err == nil && i < len(s.removed) && s.table.Topic.IsTiered(); i++ {
		gone := &s.removed[i]
		b.Mutations = append(b.Mutations, kafkarecord.PublishDelete(s.table, int32(gone.Partition-log.FirstBatches), gone.Last+1))
	}
	return b, err
}

func (s *step) writeAll(ctx context.Context) (err error) {
	store := objstore.Guarded(s.node.Files(ctx), func() error {
		if s.node.Spare() > 0 { // an upload frees more than it takes
			return nil
		}
		return s.node.Room()
	})
	for _, u := range s.uploads {
		err = s.write(store, err, u.partition.ID, u.from, func(out io.Writer) (manifest.Segment, error) { return s.encode(out, u) })
	}
	for _, old := range s.rebuilds {
		u := upload{log.Partition{Table: s.table.ID, ID: old.Partition}, old.First, old.Last + 1}
		err = s.write(store, err, old.Partition, old.First, func(out io.Writer) (manifest.Segment, error) { return s.encode(out, u) })
	}
	for _, old := range s.emptied {
		err = s.write(store, err, old.Partition, old.First, func(out io.Writer) (manifest.Segment, error) {
			rest, err := s.encode(out, upload{log.Partition{Table: s.table.ID, ID: old.Partition}, old.logged, old.Last + 1})
			rest.First, rest.Last, rest.Created = old.First, old.Last, old.Created
			return rest, err
		})
	}
	if err == nil && len(s.moves) > 0 {
		err = s.node.Ensure(ctx, filesOf(s.moves))
	}
	for _, old := range s.moves {
		err = s.write(store, err, old.Partition, old.First, func(out io.Writer) (manifest.Segment, error) { return old, tier.Copy(out, store, &old.File) })
	}
	return err
}

// write stores the segment that fill writes, unless there was an earlier error.
func (s *step) write(store objstore.Store, earlier error, p log.PartitionID, first log.Offset, fill func(io.Writer) (manifest.Segment, error)) error {
	if earlier != nil {
		return earlier
	}
	path := manifest.SegmentPath(s.folder, p, first)
	object, err := store.Create(path)
	if err != nil {
		return err
	}
	segment, err := fill(object)
	if err != nil {
		return errors.Join(err, object.Abort())
	}
	segment.Path, segment.Flush = path, s.number
	s.added = append(s.added, segment) // it may exist even if Commit fails
	return object.Commit()
}

// encode writes the batches of u.
func (s *step) encode(out io.Writer, u upload) (manifest.Segment, error) {
	w := tier.NewWriter(out, u.partition.ID, u.from)
	for next := u.from; next < u.end; {
		records, err := s.node.Log.Read(u.partition, next, host.ChunkBytes)
		if err == nil && len(records) == 0 {
			err = io.ErrUnexpectedEOF
		}
		for i := 0; err == nil && i < len(records) && next < u.end; i++ {
			next, err = w.Add(&records[i])
		}
		if err != nil {
			return manifest.Segment{}, err
		}
	}
	return w.Finish()
}
