// Package broker defines what SQL statements need from the Kafka server, which is in a higher layer
// than the query engine.
package broker

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/materializer/catalog"
)

// Broker is the Kafka server. Its methods check the privileges of the caller in ctx as the
// corresponding Kafka requests do. Errors for the user have the type *problem.Error.
type Broker interface {
	// Groups returns the consumer groups that the caller may describe, ordered by ID.
	Groups(ctx context.Context) ([]Group, error)
	// ResetOffsets commits offsets for a group without members, and returns them.
	ResetOffsets(ctx context.Context, r Reset) ([]Offset, error)
	// DefineTopic validates the name and the Kafka settings of a new topic. If partitions is 0, the
	// topic gets the default number.
	DefineTopic(name string, partitions int, settings map[string]string) (catalog.TopicChange, error)
	// DecodePayload converts a schema registry payload to JSON if the caller may read its schema.
	DecodePayload(ctx context.Context, payload []byte) ([]byte, error)
}

// Group is a consumer group that has members or committed offsets.
type Group struct {
	ID      string
	Members int
	Offsets []Offset // ordered by topic and partition
}

// Offset is the committed offset of a group in one partition.
type Offset struct {
	Topic      string
	Table      *catalog.Table
	Partition  int32
	Offset     int64
	Start, End int64 // of the partition; -1 while its Raft group is unavailable
	Updated    int64 // microseconds
}

// Target is the kind of position to which a group is reset.
type Target string

// The targets, as they are written in SQL.
const (
	ToEarliest  Target = "earliest"
	ToLatest    Target = "latest"
	ToOffset    Target = "offset"
	ToTimestamp Target = "timestamp"
)

// Reset is a request to move a group within one topic.
type Reset struct {
	Group, Topic string
	Partition    *int32 // nil selects all partitions
	To           Target
	Value        int64 // the offset, or the time in microseconds
}

// ErrTopicSettings is the cause of errors that reject the Kafka settings of a topic.
var ErrTopicSettings = errors.New("invalid settings of a topic")
