package derived

import (
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
)

// setOptions applies WITH (...) of a materialized view or a queue.
func (d *derivation) setOptions() error {
	d.generation.Budget = matview.DefaultBudget
	allowed := []string{"refresh", "force", "type", "partitions", "ttl"}
	if d.Queue {
		allowed = []string{"lease", "attempts", "ordered_by", "start", "force"}
		if d.old == nil {
			d.queue, d.table.Derived.Queue = catalog.Queue{Lease: limit.Duration(option.DefaultLease), Attempts: option.DefaultAttempts}, &d.queue
		} else {
			d.queue = *d.old.Derived.Queue
		}
	}
	allowed = append(allowed, "decode", "budget", "lateness", "event_time", "idle_timeout")
	allowed = append(allowed, "sharding", "storage", "history", "private_history", "retention", "retention_bytes", "flush_rows")
	for _, o := range d.Table.Options {
		if !slices.Contains(allowed, o.Name) {
			return problem.New(problem.InvalidDefinition, "unknown option %q of a %s", o.Name, d.table.Noun()).
				WithHint("the options are %s", strings.Join(allowed, ", "))
		}
		if err := d.setDerivedOption(o); err != nil {
			return err
		}
	}
	if d.generation.Decoded != nil && d.generation.Refresh > 0 {
		return problem.New(problem.InvalidDefinition, "decode cannot be combined with refresh").WithHint("decode the topic in a view of its own")
	}
	return nil
}

func (d *derivation) setDerivedOption(o parse.Option) (err error) {
	g := &d.generation
	switch o.Name {
	case "refresh":
		g.Refresh, err = option.DurationWithin(o, time.Second)
	case "lease", "attempts", "start":
		return option.SetQueue(&d.queue, o)
	case "budget":
		var n int
		n, err = option.CountUpTo(o, 10*matview.DefaultBudget)
		g.Budget = int64(n)
	case "ordered_by":
		d.orderedBy = append(d.orderedBy, option.Names(o)...)
	case "lateness", "event_time", "idle_timeout":
		return d.setExpiryOption(o)
	case "decode":
		record := catalog.NewTopicTable("", catalog.Topic{}).Schema()
		for name := range strings.SplitSeq(o.Value, ",") {
			i, ok := record.Column(strings.TrimSpace(name))
			if !ok || record.Columns[i].Type.Kind != datum.Blob {
				return option.Invalid(o, "'value', 'key' or 'key, value'").WithHint("the schema registry knows the format; plain JSON needs no option")
			}
			g.Decoded = append(g.Decoded, int64(record.Columns[i].ID))
		}
	case "force":
		d.force, err = option.Boolean(o)
	default:
		return d.TableOptions.Set(d.table, o)
	}
	return err
}
