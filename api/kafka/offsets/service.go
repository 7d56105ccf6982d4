// Package offsets looks up offsets in partitions: the first one, the one at a time, and the end of a
// leader epoch. It searches both the log and the data files.
package offsets

import (
	"context"
	"fmt"
	"log/slog"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/logstart"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/tier"
)

// Log is the part of *log.Log that this package uses.
type Log interface {
	Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error)
	Start(p log.Partition) log.Offset
	End(p log.Partition) log.Offset
	Position() log.Position
	OffsetBehind(p log.Partition, index log.Index) (log.Offset, error)
	OffsetAtTime(p log.Partition, micros int64) (log.Offset, int64, error)
}

// Materializer is the part of *materializer.Materializer that this package uses.
type Materializer interface {
	Catalog() *catalog.Catalog
	View() (*materializer.View, error)
	Row(t *catalog.Table, p log.PartitionID, key []byte) (materializer.KeyedRow, log.Position, error)
	Readiness() *readable.Tracker
	StableEnd(p log.Partition) (log.Offset, error)
	Deleted(p log.Partition) (log.Offset, error)
}

// Options configures a Service. Fields are required unless nil is documented.
type Options struct {
	Node         *node.Node
	Topics       *topic.Directory
	Log          Log
	Materializer Materializer
	Archive      *archive.Archive // nil: the topics of tables begin where their log does
	Remote       *tier.Reader     // nil: topics have no remote segments
	Logger       *slog.Logger
}

// Service looks up offsets. It is safe for concurrent use.
type Service struct {
	o      Options
	ctx    context.Context
	locate *node.Procedure[[]question, []Located]
}

// New returns a Service. Its reads of data files are canceled when ctx ends.
func New(ctx context.Context, o Options) *Service {
	s := &Service{o: o, ctx: ctx}
	s.locate = node.NewProcedure(o.Node, "offsets", s.locateHere)
	return s
}

// Start returns the first offset that consumers can fetch. It is valid only while this node serves t.
func (s *Service) Start(t *topic.Topic, at log.Partition) log.Offset {
	start := s.o.Log.Start(at)
	var deleted log.Offset
	var err error
	if t.HoldsBatches() {
		if start, err = s.o.Remote.Start(at, start); err == nil {
			deleted, err = s.o.Materializer.Deleted(at)
		}
	} else if start > 0 && s.o.Archive != nil {
		start, err = s.startOfFiles(t.Table, at)
	}
	if err != nil && !node.IsElsewhere(err) {
		s.o.Logger.Error("kafka: where a partition begins cannot be read", "topic", t.Name, "error", err)
	}
	return max(start, deleted)
}

// read is Log.Read, which also finds the batches in remote segments.
func (s *Service) read(at log.Partition, from log.Offset, maxBytes int) ([]log.Record, error) {
	records, err := s.o.Log.Read(at, from, maxBytes)
	if problem.Is(err, problem.Trimmed) {
		return s.o.Remote.Read(s.ctx, at, from)
	}
	return records, err
}

// End returns the high watermark. It stays before a span until it has ended.
func (s *Service) End(t *topic.Topic, at log.Partition) (log.Offset, error) {
	if end := s.o.Log.End(at); !s.o.Materializer.Readiness().HasSpans(t.Table) { // a span is known before its changes
		return end, nil
	}
	applied := s.o.Log.Position().Part(s.o.Materializer.Catalog().GroupOf(at)).Index // before the end, which then includes it
	end := s.o.Log.End(at)
	span, err := s.o.Materializer.Readiness().FirstSpan(at.Table, func(s matview.Span) bool { return s.To > applied })
	if err != nil || !span.Exists() {
		return end, err
	}
	before, err := s.o.Log.OffsetBehind(at, span.From-1)
	return min(end, before), err
}

// InFiles reports whether an offset of a topic is read from data files.
func (s *Service) InFiles(t *topic.Topic, partition int32, offset log.Offset) bool {
	return s.o.Archive != nil && !t.HoldsBatches() && offset < s.o.Log.Start(t.Partition(partition))
}

// startOfFiles returns the first offset of a table whose log has been trimmed. As in a compacted
// topic, that offset may have no record.
func (s *Service) startOfFiles(t *catalog.Table, at log.Partition) (log.Offset, error) {
	if t.Kind != catalog.Stream {
		return t.FirstOffset, nil
	}
	starts := s.o.Materializer.Catalog().TableByID(catalog.SystemLogStarts)
	values := []datum.Value{datum.IntOf(datum.BigInt, int64(at.Table)), datum.IntOf(datum.Integer, int64(at.ID))}
	key, err := row.EncodeKey(nil, values)
	if err != nil {
		return 0, err
	}
	home, err := starts.PartitionOf(values)
	if err != nil {
		return 0, err
	}
	r, _, err := s.o.Materializer.Row(starts, home, key)
	if err != nil {
		return 0, fmt.Errorf("read system.log_starts: %w", err)
	}
	_, start := logstart.Decode(r.Row)
	return start.Expired, nil
}
