package dump

import (
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
)

// options is the list of a WITH clause. Its methods omit zero values, which select the default.
type options []string

// String returns the clause with a leading space, or "" if there are no options.
func (o *options) String() string {
	if len(*o) == 0 {
		return ""
	}
	return " WITH (" + strings.Join(*o, ", ") + ")"
}

func (o *options) text(name, value string) {
	if value != "" {
		*o = append(*o, name+" = "+sqlquote.String(value))
	}
}

func (o *options) number(name string, n int64) {
	if n != 0 {
		*o = append(*o, fmt.Sprintf("%s = %d", name, n))
	}
}

func (o *options) size(name string, n size.Bytes) {
	if n != 0 {
		o.text(name, n.String())
	}
}

func (o *options) duration(name string, d time.Duration) {
	const day = 24 * time.Hour
	if d > day && d%day == 0 && d < 1<<62 { // the largest value that days can express
		o.text(name, fmt.Sprintf("%d days", d/day))
	} else if d != 0 {
		o.text(name, d.String())
	}
}

// Options returns the WITH options of a table, materialized view or queue, each as name = literal.
// They include a RequiredKey, because pg_dump adds constraints only after the rows.
func Options(t *catalog.Table) []string {
	if t.Derived != nil {
		return *derivedOptions(t, t.Options)
	}
	with := tableOptions(t, t.Options)
	with.text(KeyOption, strings.Join(RequiredKey(t), ", "))
	return *with
}

// KeyOption is the option that declares a primary key.
const KeyOption = "primary_key"

// RowSecurityOption enables row security on a materialized view or a queue in the output of pg_dump.
const RowSecurityOption = "row_security"

// RequiredKey returns the columns of the primary key if t cannot be created without it, and otherwise nil.
func RequiredKey(t *catalog.Table) []string {
	if t.Derived != nil || t.Topic != nil || t.Kind == catalog.User || t.Kind == catalog.Shared && len(t.Options.PartitionBy) == 0 {
		return nil
	}
	return VisibleKey(t)
}

// VisibleKey returns the names of the key columns of t that are not hidden.
func VisibleKey(t *catalog.Table) []string { return visibleNames(t, t.Schema().Key) }

func tableOptions(t *catalog.Table, shared catalog.TableOptions) *options {
	with := new(options)
	with.text("type", string(t.Kind))
	with.number("partitions", int64(t.Partitions))
	with.table(shared)
	return with
}

// optionsOf returns the options of t. A complete script states an unlimited history, because the
// server that loads it may have a shorter default.
func (s *Script) optionsOf(t *catalog.Table) catalog.TableOptions {
	o := t.Options
	if s.complete && o.History == 0 && t.Kind != catalog.Stream {
		o.History = limit.Unlimited
	}
	return o
}

// table adds the options that all kinds of tables share.
func (o *options) table(t catalog.TableOptions) {
	o.text("partition_by", strings.Join(t.PartitionBy, ", "))
	o.text("sharding", t.Sharding)
	o.text("storage", t.Storage)
	if t.Iceberg {
		*o = append(*o, "iceberg = true")
	}
	switch t.TTL {
	case limit.Unlimited:
		o.text("ttl", "unlimited")
	case limit.WithRetention:
		o.text("ttl", "retention")
	default:
		o.duration("ttl", time.Duration(t.TTL))
	}
	if t.Age == limit.Unlimited {
		o.text("retention", "unlimited")
	} else {
		o.duration("retention", time.Duration(t.Age))
	}
	if t.Bytes == limit.Unlimited {
		o.text("retention_bytes", "unlimited")
	} else {
		o.size("retention_bytes", size.Bytes(t.Bytes))
	}
	o.duration("local_retention", time.Duration(t.LocalRetention))
	if t.History == limit.Unlimited {
		o.text("history", "unlimited")
	} else {
		o.duration("history", time.Duration(t.History))
	}
	if t.PrivateHistory {
		*o = append(*o, "private_history = true")
	}
	o.number("flush_rows", int64(t.FlushRows))
	if t.DeadLetters {
		*o = append(*o, "dead_letters = true")
	}
}
