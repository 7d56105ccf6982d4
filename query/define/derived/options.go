package derived

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/feature"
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
	allowed := []string{"refresh", "force", "type", "partitions", "ttl", "iceberg"}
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
	d.inheritOptions()
	for _, o := range d.Table.Options {
		if !slices.Contains(allowed, o.Name) {
			return problem.New(problem.InvalidDefinition, "unknown option %q of a %s", o.Name, d.table.Noun()).
				WithHint("the options are %s", strings.Join(allowed, ", "))
		}
		if isRemoval(o) {
			continue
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

// isRemoval reports whether o only keeps an option from being inherited.
func isRemoval(o parse.Option) bool {
	return o.Value == "" && slices.Contains([]string{"lateness", "event_time", "idle_timeout", "decode"}, o.Name)
}

// option returns the option with a name, if the statement has it.
func (d *derivation) option(name string) (_ parse.Option, stated bool) {
	for _, o := range d.Table.Options {
		if o.Name == name {
			return o, true
		}
	}
	return parse.Option{}, false
}

// inheritOptions gives a replacement the unstated options without which it would lose rows or grow.
func (d *derivation) inheritOptions() {
	omits := func(name string) bool { _, stated := d.option(name); return !stated }
	if d.old == nil || !omits("refresh") {
		return
	}
	old, g := d.old.Derived.Generations()[0], &d.generation
	if omits("decode") && d.old.AppendsResults() {
		g.Decoded = old.Decoded
	} else if omits("decode") && old.Decoded != nil { // earlier releases let these views drop it
		d.warnings = append(d.warnings, "records are no longer decoded; repeat the option decode to keep it")
	}
	if o, _ := d.option("lateness"); isRemoval(o) {
		return
	}
	g.Lateness, d.table.Options.TTL = old.Lateness, cmp.Or(old.TTL, d.table.Options.TTL)
	if omits("event_time") {
		g.EventTime = old.EventTime
	}
	if omits("idle_timeout") {
		g.IdleTimeout = old.IdleTimeout
	}
}

func (d *derivation) setDerivedOption(o parse.Option) (err error) {
	g := &d.generation
	switch o.Name {
	case "refresh":
		if o.Value == manual && d.Writer.Has(feature.Routines) {
			g.Refresh = catalog.ManualRefresh
			return nil
		}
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
