// Package option reads the options of WITH (...), and applies them to tables and queues.
package option

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// Tables has the server's defaults and checks for the options of tables. See define.Options.
type Tables struct {
	Materializer  *materializer.Materializer
	Writer        *materializer.Writer
	Partitions    int
	History       limit.Duration
	Retention     limit.Duration
	CheckSharding func(strategy string) error
}

// Set applies one option of WITH (...) to a definition.
func (s *Tables) Set(def *catalog.Table, o parse.Option) (err error) {
	switch o.Name {
	case "type":
		def.Kind = catalog.TableKind(strings.ToLower(o.Value))
	case "partitions":
		if def.Partitions, err = strconv.Atoi(o.Value); err != nil || def.Partitions < 1 {
			return Invalid(o, "a number of at least 1")
		}
	case "partition_by":
		def.Options.PartitionBy = append(def.Options.PartitionBy, Names(o)...)
	case "sharding":
		if def.Options.Sharding = o.Value; o.Value != "" && s.CheckSharding != nil {
			return s.CheckSharding(o.Value)
		}
	case "ttl":
		if def.Topic != nil {
			def.Options.TTL, err = TopicTTL(o)
			break
		}
		def.Options.TTL, err = Duration(o)
	case "retention":
		if strings.EqualFold(o.Value, unlimited) {
			def.Options.Age = limit.Unlimited
			break
		}
		def.Options.Age, err = Duration(o)
	case "local_retention":
		def.Options.LocalRetention, err = localRetention(o)
		def.Evicts = def.Evicts || def.Options.LocalRetention > 0
	case "history":
		def.Options.History, err = history(o)
	case "private_history":
		def.Options.PrivateHistory, err = Boolean(o)
	case "storage":
		def.Options.Storage, err = s.storageName(o)
	case "iceberg":
		def.Options.Iceberg, err = Boolean(o)
	case "retention_bytes":
		def.Options.Bytes, err = byteSize(o)
	case "flush_rows":
		rows, err := strconv.ParseInt(o.Value, 10, 64)
		if err != nil {
			return Invalid(o, "a number")
		}
		def.Options.FlushRows = limit.Count(rows)
	case "dead_letters":
		def.Options.DeadLetters, err = Boolean(o)
	default:
		if parse.IsStorageParameter(o.Name) {
			break
		}
		if def.Derived != nil {
			return problem.New(problem.InvalidDefinition, "option %q of a %s cannot be altered", o.Name, def.Noun()).WithHint("its CREATE statement sets the options of its query")
		}
		return problem.New(problem.InvalidDefinition, "unknown table option %q", o.Name).
			WithHint("the options are type, partitions, partition_by, sharding, storage, iceberg, ttl, history, private_history, retention, retention_bytes, local_retention, flush_rows and dead_letters")
	}
	return err
}

// storageName reads the value of the table option storage.
func (s *Tables) storageName(o parse.Option) (string, error) {
	if o.Value == catalog.LocalStorage {
		return "", nil
	}
	_, err := s.Materializer.Catalog().Storage(o.Value)
	return o.Value, err
}

// ResetValue returns the value that RESET gives an option.
func ResetValue(name string) string {
	switch name {
	case "sharding":
		return ""
	case "history":
		return unlimited
	case "storage":
		return catalog.LocalStorage
	case "lease":
		return DefaultLease.String()
	case "attempts":
		return strconv.Itoa(DefaultAttempts)
	}
	return "0"
}

// KeepEvents makes unlimited retention the default of an event table.
func KeepEvents(t *catalog.Table) {
	if o := &t.Options; t.Kind == catalog.Events {
		o.Age, o.Bytes = cmp.Or(o.Age, limit.Unlimited), cmp.Or(o.Bytes, limit.Unlimited)
	}
}

// DefaultHistory gives a new table the server's default history, which never shortens the table's own
// retention.
func (s *Tables) DefaultHistory(t *catalog.Table) {
	if o := &t.Options; o.History == 0 && t.Kind != catalog.Stream && s.History != 0 && s.History != limit.Unlimited {
		o.History = max(s.History, o.Age)
	}
	s.limitTransientHistory(t)
}

// transientHistory is the default history of queues and views with a lateness.
const transientHistory = limit.Duration(7 * 24 * time.Hour)

// limitTransientHistory keeps a new queue or view with a lateness from storing all past rows,
// unless a history is set. It never shortens the retention.
func (s *Tables) limitTransientHistory(t *catalog.Table) {
	o := &t.Options
	if o.History != 0 || t.Derived == nil || t.Kind == catalog.Stream {
		return
	}
	if t.Derived.Generations()[0].Lateness > 0 {
		o.History = max(transientHistory, cmp.Or(o.Age, s.Retention))
	}
}

// Require fails if a node of the cluster does not support the options of a table.
func (s *Tables) Require(ctx context.Context, o *catalog.TableOptions) error {
	if o.LocalRetention != 0 {
		return s.Writer.Require(ctx, feature.Growth, "the option local_retention")
	}
	if o.Iceberg {
		return s.Writer.Require(ctx, feature.Routines, "the option iceberg")
	}
	if o.PrivateHistory {
		return s.Writer.Require(ctx, feature.Safeguards, "the option private_history")
	}
	if o.History == 0 {
		return nil
	}
	return s.Writer.Require(ctx, feature.Lake, "the option history")
}
