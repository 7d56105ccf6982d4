// Package admin serves the requests that describe, create, alter and delete topics, and those that
// list groups and transactions. It provides the same operations to SQL statements, as a
// broker.Broker. Each operation is limited to what the caller in its context may use. A parameter
// named local is the address to which the client has connected.
package admin

import (
	"context"
	"log/slog"
	"time"

	"kalamlog.dev/kalam/api/kafka/acl"
	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/topicconfig"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkastate"
)

// Log is the part of *log.Log that this package uses.
type Log interface {
	BarrierOf(ctx context.Context, s log.GroupSet) (log.Position, error)
	End(p log.Partition) log.Offset
	Segments(p log.Partition) ([]log.SegmentInfo, error)
}

// Materializer is the part of *materializer.Materializer that this package uses.
type Materializer interface {
	View() (*materializer.View, error)
	Producers(p log.Partition, f func(kafkastate.Producer)) error
}

// Definitions changes topics as the caller in ctx.
type Definitions interface {
	CreateTopic(ctx context.Context, t catalog.TopicChange) error
	AlterTopic(ctx context.Context, name string, dryRun bool, change func(*catalog.TopicChange) error) error
	DropTopic(ctx context.Context, name string) error
}

// Schemas decodes a record with a registered schema that the caller may see.
type Schemas interface {
	DecodeVisible(ctx context.Context, value []byte) ([]byte, error)
}

// Options configures a Service. Fields are required unless nil is documented.
type Options struct {
	Node         *node.Node
	Topics       *topic.Directory
	Offsets      *offsets.Service
	ACLs         *acl.Authorizer
	Groups       *coordinator.Coordinator
	Transactions *txn.Coordinator
	Log          Log
	Materializer Materializer
	Definitions  Definitions // nil: topics cannot be created or changed
	Schemas      Schemas
	DiskSpace    func() (total, usable int64) // nil: unknown
	Clock        clock.Clock
	Logger       *slog.Logger

	// The settings of the broker, as in kafka.Options.
	NoAutoCreation        bool
	DefaultPartitions     int
	Defaults              topicconfig.Defaults
	MaxTransactionTimeout time.Duration
}

// Service administers topics, groups and transactions. It is safe for concurrent use.
type Service struct{ o Options }

// New returns a Service.
func New(o Options) *Service { return &Service{o} }
