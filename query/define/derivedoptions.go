package define

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/parse"
)

const defaultLease = 30 * time.Second

// setOptions applies WITH (...) of a materialized view or a queue.
func (d *derivation) setOptions() error {
	d.generation.Budget = matview.DefaultBudget
	allowed := []string{"refresh", "force", "type", "partitions", "ttl"}
	if d.Queue {
		allowed = []string{"lease", "attempts", "ordered_by"}
		d.table.Derived.Queue = &catalog.Queue{Lease: limit.Duration(defaultLease), Attempts: 5}
	}
	allowed = append(allowed, "decode", "budget", "sharding", "storage", "history", "private_history", "retention", "retention_bytes", "flush_rows")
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
	g, q := &d.generation, d.table.Derived.Queue
	switch o.Name {
	case "refresh":
		g.Refresh, err = durationWithin(o, time.Second)
	case "lease":
		q.Lease, err = durationWithin(o, time.Millisecond)
	case "attempts":
		q.Attempts, err = countUpTo(o, 1_000_000)
	case "budget":
		var n int
		n, err = countUpTo(o, 10*matview.DefaultBudget)
		g.Budget = int64(n)
	case "ordered_by":
		d.orderedBy = append(d.orderedBy, nameList(o)...)
	case "decode":
		record := catalog.NewTopicTable("", catalog.Topic{}).Schema()
		for name := range strings.SplitSeq(o.Value, ",") {
			i, ok := record.Column(strings.TrimSpace(name))
			if !ok || record.Columns[i].Type.Kind != datum.Blob {
				return invalidOption(o, "'value', 'key' or 'key, value'").WithHint("the schema registry knows the format; plain JSON needs no option")
			}
			g.Decoded = append(g.Decoded, int64(record.Columns[i].ID))
		}
	case "force":
		d.force, err = boolean(o)
	default:
		return d.setOption(d.table, o)
	}
	return err
}

func durationWithin(o parse.Option, least time.Duration) (limit.Duration, error) {
	d, err := Duration(o)
	if err == nil && (time.Duration(d) < least || time.Duration(d) > 365*24*time.Hour) {
		err = invalidOption(o, "between "+least.String()+" and 365 days")
	}
	return d, err
}

func countUpTo(o parse.Option, most int) (int, error) {
	n, err := strconv.Atoi(o.Value)
	if err != nil || n < 1 || n > most {
		return 0, invalidOption(o, "a number from 1 to "+strconv.Itoa(most))
	}
	return n, nil
}
