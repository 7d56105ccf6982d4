package define

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/feature"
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
		def.Options.PartitionBy = append(def.Options.PartitionBy, nameList(o)...)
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
		def.Options.PrivateHistory, err = boolean(o)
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
		def.Options.DeadLetters, err = boolean(o)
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
	case "attempts":
		return strconv.Itoa(defaultAttempts)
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
	unit := durationUnits[strings.TrimSuffix(strings.ToLower(fields[len(fields)-1]), "s")]
	if err != nil || len(fields) != 2 || unit == 0 || n < 0 || n > int64(1<<62)/int64(unit) {
		return 0, invalidOption(o, "a duration").WithHint("write '36h', '7 days' or a number of seconds")
	}
	return limit.Duration(time.Duration(n) * unit), nil
}

var durationUnits = map[string]time.Duration{
	"millisecond": time.Millisecond, "": time.Second, "second": time.Second, "sec": time.Second,
	"minute": time.Minute, "min": time.Minute, "hour": time.Hour, "h": time.Hour,
	"day": 24 * time.Hour, "d": 24 * time.Hour, "week": 7 * 24 * time.Hour, "w": 7 * 24 * time.Hour,
}

func boolean(o parse.Option) (bool, error) {
	b, err := strconv.ParseBool(strings.ToLower(o.Value))
	if err != nil {
		return false, invalidOption(o, "true or false")
	}
	return b, nil
}

func nameList(o parse.Option) (names []string) {
	for name := range strings.SplitSeq(o.Value, ",") {
		names = append(names, strings.TrimSpace(name))
	}
	return names
}

// history reads the value of the option history.
func history(o parse.Option) (limit.Duration, error) {
	if strings.EqualFold(o.Value, unlimited) {
		return limit.Unlimited, nil
	}
	d, err := Duration(o)
	if err == nil && time.Duration(d) < time.Second {
		return 0, invalidOption(o, "at least one second").WithHint("write '7 days' or 'unlimited'")
	}
	return d, err
}

// defaultHistory gives a new table the server's default history, which never shortens the table's own
// retention.
func (e *Engine) defaultHistory(t *catalog.Table) {
	if o := &t.Options; o.History == 0 && t.Kind != catalog.Stream && e.History != 0 && e.History != limit.Unlimited {
		o.History = max(e.History, o.Age)
	}
	e.limitTransientHistory(t)
}

// requireOptions fails if a node of the cluster does not support the options of a table.
func (e *Engine) requireOptions(ctx context.Context, o *catalog.TableOptions) error {
	if o.PrivateHistory {
		return e.Writer.Require(ctx, feature.Safeguards, "the option private_history")
	}
	if o.History == 0 {
		return nil
	}
	return e.Writer.Require(ctx, feature.Lake, "the option history")
}
