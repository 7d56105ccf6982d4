package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

var errTooLarge = errors.New("archive: the rows exceed the memory of a read")

// lookup completes changes of one partition, of which only the offsets are known.
type lookup struct {
	*Table
	partition log.PartitionID
	detail    Detail
	room      int // bytes that further rows may take
	rows      int // read so far
}

// load completes changes, whose offsets must ascend, except for their old rows.
func (l *lookup) load(ctx context.Context, changes []row.Change) error {
	want := l.rows + len(changes)
	for _, run := range l.runs {
		r, ok := run.Offsets[l.partition]
		first, _ := search(changes, r.First)
		end, _ := search(changes, r.Last+1)
		for i := 0; ok && first < end && i < len(run.Files); i++ {
			if err := l.loadFile(ctx, &run.Files[i], changes[first:end]); err != nil {
				return fmt.Errorf("read %s: %w", run.Files[i].Path, err)
			}
		}
	}
	if l.rows != want {
		return fmt.Errorf("the data files of %s lack %d of the offsets %d to %d of partition %d",
			l.definition.QualifiedName(), want-l.rows, changes[0].Offset, changes[len(changes)-1].Offset, l.partition)
	}
	return nil
}

func search(changes []row.Change, at log.Offset) (int, bool) {
	return slices.BinarySearchFunc(changes, at, func(c row.Change, at log.Offset) int { return cmp.Compare(c.Offset, at) })
}

func (l *lookup) loadFile(ctx context.Context, f *manifest.File, changes []row.Change) error {
	if _, ok := f.Offsets[l.partition]; !ok {
		return nil
	}
	index, err := l.index(ctx, f)
	found, numbers := index[l.partition].find(changes)
	if err != nil || len(found) == 0 {
		return err
	}
	reader, object, err := l.open(ctx, f)
	if err != nil {
		return err
	}
	defer object.Close()
	rows, schema := reader.RowsAt, datafile.Nullable(l.definition.SchemaAt(f.Schema))
	if l.detail == Timestamps {
		rows = reader.TimestampsAt
	}
	for r, err := range rows(numbers) {
		if err == nil {
			err = l.complete(found[0], &r, schema)
		}
		if err != nil {
			return err
		}
		found = found[1:]
	}
	return nil
}

func (l *lookup) complete(c *row.Change, r *datafile.Row, s *row.Schema) (err error) {
	l.rows++
	c.Partition, c.Timestamp = log.Partition{Table: l.definition.ID, ID: l.partition}, r.Timestamp
	if l.detail == Timestamps {
		return nil
	}
	if r.Partition != l.partition || r.Offset != c.Offset {
		return fmt.Errorf("offset %d of partition %d is out of order", r.Offset, r.Partition)
	}
	c.Op, c.Schema, c.Previous, c.HasPrevious = r.Op, s.Version, r.Previous, r.HasPrevious
	if c.Key, err = row.AppendKey(nil, s, r.Values); err == nil && r.Op != row.Deleted {
		c.New, err = row.Encode(nil, s, r.Values)
	}
	if l.room -= len(c.Key) + len(c.New); err == nil && l.room < 0 {
		return errTooLarge
	}
	return err
}

// loadOld adds the old rows that have not been removed.
func (l *lookup) loadOld(ctx context.Context, changes []row.Change) error {
	var replacing []*row.Change
	var earlier []row.Change
	for i := range changes {
		c := &changes[i]
		if c.Op == row.Inserted || !c.HasPrevious || l.removed.Contains(l.partition, c.Previous) {
			continue
		}
		if j, ok := search(changes, c.Previous); ok {
			c.Old, c.OldSchema = changes[j].New, changes[j].Schema
		} else {
			replacing = append(replacing, c)
		}
	}
	slices.SortFunc(replacing, func(a, b *row.Change) int { return cmp.Compare(a.Previous, b.Previous) })
	for _, c := range replacing {
		earlier = append(earlier, row.Change{Offset: c.Previous})
	}
	err := l.load(ctx, earlier)
	for i, c := range replacing {
		c.Old, c.OldSchema = earlier[i].New, earlier[i].Schema
	}
	return err
}
