package scan

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// streamSource reads the rows of a stream by offset, from the log or, after retention has removed
// them from the log, from the data files. It reads the files with SELECT, which locates them, omits
// expired rows and converts older schema versions.
type streamSource struct {
	scanner *Scanner
	view    *materializer.View
	table   *catalog.Table // definition in view
	window  log.Offset     // number of offsets that the next SELECT requests
}

// streamRecord is a row of a stream.
type streamRecord struct {
	log.Record              // Index and Data are zero for a row from a data file
	values     datum.Values // of a row from a data file
}

// Each SELECT is expensive, so a subscription buffers up to fileBytes of rows from data files.
const (
	fileBytes   = 4 << 20
	firstWindow = 1024
)

var errPageFull = errors.New("subscribe: enough rows were read from data files")

func newStreamSource(s *Scanner, v *materializer.View, id log.TableID) *streamSource {
	return &streamSource{scanner: s, view: v, table: v.Catalog().TableByID(id), window: firstWindow}
}

// offsetRange is the half-open range of offsets [start, end) in a partition.
type offsetRange struct {
	partition  log.Partition
	start, end log.Offset
}

// ranges returns the offsets that each partition has in the view.
func (s *streamSource) ranges() ([]offsetRange, error) {
	all := make([]offsetRange, s.table.Partitions)
	for i := range all {
		p := log.Partition{Table: s.table.ID, ID: log.PartitionID(i)}
		start, err := s.view.Start(p)
		if err != nil {
			return nil, fmt.Errorf("read start of partition %d: %w", i, err)
		}
		end, err := s.view.End(p)
		if err != nil {
			return nil, fmt.Errorf("read end of partition %d: %w", i, err)
		}
		all[i] = offsetRange{partition: p, start: start.Expired, end: end}
	}
	return all, nil
}

// budget returns the number of bytes to read at once from a partition at an offset. maxBytes is the
// budget for reading the log of all partitions.
func (s *streamSource) budget(p log.Partition, at log.Offset, maxBytes int) int {
	if at < s.scanner.Log.Start(p) {
		maxBytes = max(maxBytes, fileBytes)
	}
	return maxBytes / s.table.Partitions
}

// read returns the first rows of r, which must not be empty, and advances r.start past them. It
// returns no rows if those offsets no longer have any.
func (s *streamSource) read(ctx context.Context, r *offsetRange, maxBytes int) ([]streamRecord, error) {
	records, err := s.scanner.Log.Read(r.partition, r.start, s.budget(r.partition, r.start, maxBytes))
	if problem.Is(err, problem.Trimmed) {
		return s.readFiles(ctx, r, s.budget(r.partition, r.start, maxBytes))
	}
	if err != nil {
		return nil, fmt.Errorf("read partition %d from %d: %w", r.partition.ID, r.start, err)
	}
	rows := make([]streamRecord, 0, len(records))
	for _, record := range records {
		if record.Offset < r.end {
			rows = append(rows, streamRecord{Record: record})
		}
	}
	r.start = r.end
	if len(rows) > 0 {
		r.start = rows[len(rows)-1].Offset + 1
	}
	return rows, nil
}

// readFiles implements read for a range that begins before the start of the log.
func (s *streamSource) readFiles(ctx context.Context, r *offsetRange, maxBytes int) (rows []streamRecord, err error) {
	end := min(r.end, max(r.start+1, s.scanner.Log.Start(r.partition)))
	if s.scanner.Select == nil {
		r.start = end
		return nil, nil
	}
	end = min(end, r.start+s.window)
	bytes := 0
	err = s.scanner.Select(identity.NewContext(ctx, identity.Root), s.statement(r.partition, r.start, end), func(values []datum.Value) error {
		row, err := s.recordOf(r.partition, values)
		rows, bytes = append(rows, row), bytes+row.size()
		if err == nil && bytes >= maxBytes {
			return errPageFull
		}
		return err
	})
	switch now := s.scanner.Materializer.Catalog().TableByID(s.table.ID); {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case now == nil || now.Revision != s.table.Revision:
		return nil, compiled.ErrAltered // the statement's names may have referred to other objects
	case errors.Is(err, errPageFull):
		end, s.window = rows[len(rows)-1].Offset+1, log.Offset(len(rows))
	case err != nil:
		return nil, err
	case end-r.start == s.window && bytes < maxBytes/2:
		s.window *= 2
	}
	r.start = end
	return rows, nil
}

// statement returns a SELECT of the offset, the timestamp and all columns for a range of rows.
func (s *streamSource) statement(p log.Partition, start, end log.Offset) string {
	columns := []string{"_offset", "_timestamp"}
	for _, c := range s.table.Schema().Columns {
		columns = append(columns, sqlquote.Ident(c.Name))
	}
	return fmt.Sprintf("SELECT %s FROM %s.%s WHERE _partition = %d AND _offset >= %d AND _offset < %d ORDER BY _offset",
		strings.Join(columns, ", "), sqlquote.Ident(s.table.Namespace), sqlquote.Ident(s.table.Name), p.ID, start, end)
}

// recordOf copies a row that the statement has returned.
func (s *streamSource) recordOf(p log.Partition, values []datum.Value) (streamRecord, error) {
	kept, err := result.Keep(values[2:])
	return streamRecord{Record: log.Record{Partition: p, Offset: log.Offset(values[0].Int()), Timestamp: values[1].Int()}, values: kept}, err
}

// size returns the approximate size of the record in bytes.
func (r *streamRecord) size() int {
	const valueBytes = 48
	size := len(r.Data) + event.Overhead
	for _, v := range r.values {
		size += valueBytes + len(datum.AppendValue(nil, v))
	}
	return size
}

// before reports whether r was written before o, a row of another partition.
func (r *streamRecord) before(o *streamRecord) bool {
	if r.values == nil && o.values == nil {
		return r.Index < o.Index
	}
	return r.Timestamp < o.Timestamp
}

// row returns the row in the newest schema version of t.
func (r *streamRecord) row(t *catalog.Table) (datum.Row, error) {
	if r.values != nil {
		return r.values, nil
	}
	c, err := row.DecodeChange(r.Record)
	if err != nil {
		return nil, fmt.Errorf("decode change %d of partition %d: %w", r.Offset, r.Partition.ID, err)
	}
	row, err := t.DecodeRow(c.New)
	if err != nil {
		return nil, fmt.Errorf("decode row of %s: %w", t.QualifiedName(), err)
	}
	return row, nil
}

func (r *streamRecord) metadata() event.Metadata {
	return event.Metadata{Partition: r.Partition.ID, Offset: r.Offset, Timestamp: r.Timestamp}
}
