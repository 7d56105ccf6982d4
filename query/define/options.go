package define

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// setOption applies one option of WITH (...) to a definition.
func (e *Engine) setOption(def *catalog.Table, o parse.Option) (err error) {
	switch o.Name {
	case "type":
		def.Kind = catalog.TableKind(strings.ToLower(o.Value))
	case "partitions":
		if def.Partitions, err = strconv.Atoi(o.Value); err != nil || def.Partitions < 1 {
			return invalidOption(o, "a number of at least 1")
		}
	case "partition_by":
		for part := range strings.SplitSeq(o.Value, ",") {
			def.Options.PartitionBy = append(def.Options.PartitionBy, strings.TrimSpace(part))
		}
	case "sharding":
		if def.Options.Sharding = o.Value; o.Value != "" && e.CheckSharding != nil {
			return e.CheckSharding(o.Value)
		}
	case "ttl":
		def.Options.TTL, err = Duration(o)
	case "retention":
		if strings.EqualFold(o.Value, unlimited) {
			def.Options.Age = limit.Unlimited
			break
		}
		def.Options.Age, err = Duration(o)
	case "history":
		def.Options.History, err = history(o)
	case "private_history":
		if def.Options.PrivateHistory, err = strconv.ParseBool(strings.ToLower(o.Value)); err != nil {
			return invalidOption(o, "true or false")
		}
	case "storage":
		def.Options.Storage, err = e.storageName(o)
	case "retention_bytes":
		def.Options.Bytes, err = byteSize(o)
	case "flush_rows":
		rows, err := strconv.ParseInt(o.Value, 10, 64)
		if err != nil {
			return invalidOption(o, "a number")
		}
		def.Options.FlushRows = limit.Count(rows)
	case "dead_letters":
		if def.Options.DeadLetters, err = strconv.ParseBool(strings.ToLower(o.Value)); err != nil {
			return invalidOption(o, "true or false")
		}
	default:
		if parse.IsStorageParameter(o.Name) {
			break
		}
		if def.Derived != nil {
			return problem.New(problem.InvalidDefinition, "option %q of a %s cannot be altered", o.Name, def.Noun()).WithHint("its CREATE statement sets the options of its query")
		}
		return problem.New(problem.InvalidDefinition, "unknown table option %q", o.Name).
			WithHint("the options are type, partitions, partition_by, sharding, storage, ttl, history, private_history, retention, retention_bytes, flush_rows and dead_letters")
	}
	return err
}

// resetValue returns the value that RESET gives an option.
func resetValue(name string) string {
	switch name {
	case "sharding":
		return ""
	case "history":
		return unlimited
	case "storage":
		return catalog.LocalStorage
	case "lease":
		return defaultLease.String()
	}
	return "0"
}

// keepEvents makes unlimited retention the default of an event table.
func keepEvents(t *catalog.Table) {
	if o := &t.Options; t.Kind == catalog.Events {
		o.Age, o.Bytes = cmp.Or(o.Age, limit.Unlimited), cmp.Or(o.Bytes, limit.Unlimited)
	}
}

func invalidOption(o parse.Option, want string) *problem.Error {
	return problem.New(problem.InvalidDefinition, "option %s = %q is not %s", o.Name, o.Value, want)
}

// unlimited is the value of retention and retention_bytes that keeps everything, whatever the
// server's default.
const unlimited = "unlimited"

// bytes reads 1000000 (bytes), '10GB', '64 MiB', 'unlimited'.
func byteSize(o parse.Option) (limit.Bytes, error) {
	if strings.EqualFold(o.Value, unlimited) {
		return limit.Unlimited, nil
	}
	n, err := size.Parse(o.Value)
	if err != nil {
		return 0, invalidOption(o, "a size").WithHint("write '10GB', '512MiB', a number of bytes or 'unlimited'")
	}
	return limit.Bytes(n), nil
}

// Duration reads 90 (seconds), '36h', '7 days'.
func Duration(o parse.Option) (limit.Duration, error) {
	if d, err := time.ParseDuration(o.Value); err == nil {
		return limit.Duration(d), nil
	}
	fields := strings.Fields(o.Value)
	if len(fields) == 0 {
		return 0, invalidOption(o, "a duration")
	}
	if len(fields) == 1 {
		number := strings.TrimRight(fields[0], "abcdefghijklmnopqrstuvwxyz")
		fields = []string{number, strings.TrimPrefix(fields[0], number)}
	}
	n, err := strconv.ParseInt(fields[0], 10, 64)
	unit := unitOf(strings.TrimSuffix(strings.ToLower(fields[len(fields)-1]), "s"))
	if err != nil || len(fields) != 2 || unit == 0 || n < 0 || n > int64(1<<62)/int64(unit) {
		return 0, invalidOption(o, "a duration").WithHint("write '36h', '7 days' or a number of seconds")
	}
	return limit.Duration(time.Duration(n) * unit), nil
}

func unitOf(name string) time.Duration {
	switch name {
	case "millisecond":
		return time.Millisecond
	case "", "second", "sec":
		return time.Second
	case "minute", "min":
		return time.Minute
	case "hour", "h":
		return time.Hour
	case "day", "d":
		return 24 * time.Hour
	case "week", "w":
		return 7 * 24 * time.Hour
	}
	return 0
}
