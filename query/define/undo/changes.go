package undo

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/row"
)

// keyDigest stands for a key of any length.
type keyDigest [12]byte

func digestOf(key []byte) keyDigest {
	sum := sha256.Sum256(key)
	return keyDigest(sum[:])
}

// lastDeletions visits the last deletion of each key in a period. It holds 16 bytes for each deletion.
func (s *Undoer) lastDeletions(ctx context.Context, p log.Partition, in period, visit func(*row.Change) error) error {
	type deletion struct {
		digest keyDigest
		number uint32
	}
	var all []deletion
	if err := s.eachDeletion(ctx, p, in, func(c *row.Change) error {
		all = append(all, deletion{digestOf(c.Key), uint32(len(all))})
		return nil
	}); err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b deletion) int {
		return cmp.Or(bytes.Compare(a.digest[:], b.digest[:]), cmp.Compare(a.number, b.number))
	})
	last, seen := make([]bool, len(all)), 0
	for i, d := range all {
		last[d.number] = i == len(all)-1 || all[i+1].digest != d.digest
	}
	err := s.eachDeletion(ctx, p, in, func(c *row.Change) error {
		if seen++; seen > len(last) || !last[seen-1] {
			return nil
		}
		return visit(c)
	})
	if err == nil && seen != len(last) {
		return problem.New(problem.Trimmed, "the history changed while it was read").WithHint("repeat the statement")
	}
	return err
}

// eachDeletion visits the deletions of a partition in a period, with their old rows.
func (s *Undoer) eachDeletion(ctx context.Context, p log.Partition, in period, visit func(*row.Change) error) error {
	return s.eachInPeriod(ctx, p, in, func(c *row.Change) error {
		if c.Op != row.Deleted || len(c.Old) == 0 { // a purge may have erased the row
			return nil
		}
		return visit(c)
	})
}

// eachInPeriod visits the changes of a partition in a period, from the data files and the log.
func (s *Undoer) eachInPeriod(ctx context.Context, p log.Partition, in period, visit func(*row.Change) error) error {
	within := func(c *row.Change) error {
		if s.Log.Corrected(c.Timestamp) > in.until {
			return errPeriodEnded
		}
		return visit(c)
	}
	from, _, err := s.Log.OffsetAtTime(p, in.since)
	if err == nil && from > s.Materializer.Catalog().FirstOffset(p.Table) && from <= s.Log.Start(p) {
		err = s.eachInFiles(ctx, p, in.since, from, within)
	}
	if err == nil {
		err = s.eachChange(ctx, p, from, s.Log.End(p), within)
	}
	if errors.Is(err, errPeriodEnded) {
		return nil
	}
	return err
}

var errPeriodEnded = errors.New("undo: the period has ended")

// eachInFiles visits the changes from a time on that precede the offset end.
func (s *Undoer) eachInFiles(ctx context.Context, p log.Partition, since int64, end log.Offset, visit func(*row.Change) error) error {
	if s.Archive == nil {
		return problem.New(problem.Trimmed, "the log does not reach back to that time")
	}
	files, err := s.Archive.StoredTable(p.Table)
	if err != nil {
		return err
	}
	first, _, err := files.AtTime(ctx, p.ID, end, since)
	if err != nil || first == nil {
		return err
	}
	for from := first.Offset; ; {
		changes, err := files.Read(ctx, p.ID, from, end, archive.BothRows, 16*readBytes)
		for i := 0; err == nil && i < len(changes); i++ {
			from, err = changes[i].Offset+1, visit(&changes[i])
		}
		if err = cmp.Or(err, ctx.Err()); err != nil || len(changes) == 0 {
			return err
		}
	}
}
