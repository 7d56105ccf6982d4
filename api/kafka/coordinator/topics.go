package coordinator

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Topic describes a topic to the coordinator.
type Topic struct {
	ID         [16]byte
	Name       string // the canonical name, under which offsets are stored
	Partitions int32
	Table      *catalog.Table
}

// Topics is an immutable set of the topics of one catalog version.
type Topics interface {
	// ByName returns the topic with a canonical or short name, or nil.
	ByName(name string) *Topic
	// ByID returns the topic with an ID, or nil.
	ByID(id [16]byte) *Topic
	// FormerNames returns a function that reports whether a topic had the given name before its
	// table was renamed.
	FormerNames() func(name string) bool
}

// CallerTopics adds the privileges of one caller to Topics. ByName and ByID do not check them.
type CallerTopics interface {
	Topics
	// Version returns the catalog version.
	Version() uint64
	// Find returns a topic that the caller may consume, or the error code for the response.
	Find(name string) (*Topic, errcode.Code)
	// ListOffset looks up a timestamp in a partition of t, as a ListOffsets request does.
	ListOffset(t *Topic, partition int32, timestamp int64) kmsg.ListOffsetsResponseTopicPartition
	// Subscription returns the named topics that already exist, and the topics that the caller may
	// consume and whose entire name matches regex. Its errors have the type *errcode.Error.
	Subscription(names []string, regex string) ([]consumergroup.Topic, error)
}

// canonicalName returns the name under which the offsets of a topic are stored.
func canonicalName(topics Topics, name string) string {
	if t := topics.ByName(name); t != nil {
		return t.Name
	}
	return name
}
