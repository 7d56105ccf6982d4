package produce

import (
	"context"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// stagingReader reads staging topics. One that was created before any Raft group was placed can be on other
// nodes than its table.
type stagingReader struct {
	held *node.Procedure[stagingPlace, []log.Offset]
	read *node.Procedure[stagingPlace, []log.Record]
}

// stagingPlace selects batches in a partition of a staging topic.
type stagingPlace struct {
	Table     log.TableID     `json:"table"`
	Partition log.PartitionID `json:"partition"`
	Producer  int64           `json:"producer,omitempty"`
	Offset    log.Offset      `json:"offset,omitempty"`
}

func (p stagingPlace) at() log.Partition { return log.Partition{Table: p.Table, ID: p.Partition} }

func newStagingReader(o *Options) stagingReader {
	held := func(_ context.Context, _ log.GroupID, p stagingPlace) (all []log.Offset, err error) {
		err = o.Node.WhileServed(p.Table, func() error {
			all = nil
			return o.Materializer.Held(p.at(), p.Producer, func(b log.BatchAt) { all = append(all, b.Offset) })
		})
		return all, err
	}
	read := func(_ context.Context, _ log.GroupID, p stagingPlace) ([]log.Record, error) {
		return o.Log.Read(p.at(), p.Offset, 1)
	}
	return stagingReader{node.NewProcedure(o.Node, "staged offsets", held), node.NewProcedure(o.Node, "staged batch", read)}
}

// offsetsOf returns where the batches of a producer's open transaction are.
func (r stagingReader) offsetsOf(ctx context.Context, at log.Partition, producer int64) ([]log.Offset, error) {
	return r.held.Read(ctx, at.Table, stagingPlace{Table: at.Table, Partition: at.ID, Producer: producer})
}

// batchAt is Log.Read for one batch.
func (r stagingReader) batchAt(ctx context.Context, id stagedID) ([]log.Record, error) {
	return r.read.Read(ctx, id.at.Table, stagingPlace{Table: id.at.Table, Partition: id.at.ID, Offset: id.offset})
}

// createBeside creates a topic for the records of t. If there are placed groups, it is in the group of t, so
// that it is stored on the same nodes and is available whenever t is.
func (s *Service) createBeside(ctx context.Context, t *catalog.Table, topic catalog.TopicChange) error {
	if s.o.Node.Placed() != 0 {
		topic.Group = s.o.Node.GroupOf(t.ID)
	}
	return s.o.Definitions.CreateTopic(ctx, topic)
}
