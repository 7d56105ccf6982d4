package fetch

import (
	"context"
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// partitionScan reads the changes or batches of a partition, for one response after the other.
type partitionScan struct {
	table log.TableID
	scan  *log.Scan
	left  []log.Record // read but not yet used
}

// from returns records from an existing offset. They are valid until the next call. The caller
// removes those that it has used from left.
func (s *partitionScan) from(f *fetcher, at log.Partition, offset log.Offset) (records []log.Record, err error) {
	if len(s.left) > 0 {
		return s.left, nil
	}
	if s.left, err = s.fromLog(f, at, offset); at.ID >= log.FirstBatches && problem.Is(err, problem.Trimmed) {
		s.scan = nil
		service := f.s
		s.left, err = readRemote(f, []any{at, offset}, func() ([]log.Record, error) { return service.o.Remote.Read(service.ctx, at, offset) })
	}
	return s.left, err
}

func (s *partitionScan) fromLog(f *fetcher, at log.Partition, offset log.Offset) (_ []log.Record, err error) {
	if s.scan == nil {
		s.table = at.Table
		if s.scan, err = f.s.o.Log.Scan(at, offset, math.MaxUint64); err != nil {
			return nil, err
		}
	}
	return s.scan.Next(context.WithoutCancel(f.s.ctx)) // it has no need to wait
}

// skipTo continues at a later offset of a table's partition.
func (s *partitionScan) skipTo(offset log.Offset) {
	if n := len(s.left); n > 0 && offset <= s.left[n-1].Offset+1 {
		s.left = s.left[offset-s.left[0].Offset:]
	} else {
		*s = partitionScan{}
	}
}
