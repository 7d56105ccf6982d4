package materializer

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/queue"
)

// ViewState returns the operator state of a generation of t, for reading.
func (v *View) ViewState(t *catalog.Table, g *catalog.Generation) *apply.Ordered {
	return apply.NewOrdered(v.groupOf(log.Partition{Table: t.ID}).snapshot, statekey.Feature(t.ID, g.Number))
}

// ViewStatus returns the status of a generation of t.
func (v *View) ViewStatus(t *catalog.Table, g *catalog.Generation) (matview.Status, error) {
	return matview.ReadStatus(v.ViewState(t, g))
}

// ViewErrors returns the listed errors of a generation of t.
func (v *View) ViewErrors(t *catalog.Table, g *catalog.Generation) ([]dataflow.RowError, error) {
	return dataflow.ListErrors(v.ViewState(t, g))
}

// Ends returns the end offsets of the partitions of t.
func (v *View) Ends(t *catalog.Table) ([]log.Offset, error) { return t.Ends(v.End) }

// ViewReport describes a generation to users and operators.
type ViewReport struct {
	matview.Status
	Table      *catalog.Table
	Generation *catalog.Generation

	Condition string       // building, current, behind, failed or stopped
	Position  log.Position // of the sources that the published rows reflect
	Pending   int64        // approximate number of changes that await processing
}

// Lag returns the age of the oldest unpublished change or of the last refresh, in seconds.
func (r *ViewReport) Lag(now int64) float64 {
	since := r.Since
	if r.Generation.Refresh > 0 || since == 0 && r.Pending > 0 { // an unfed change is newer than the last feed
		since = r.Now
	}
	if since == 0 {
		return 0
	}
	return max(0, float64(now-since)/1e6)
}

// ViewReport returns the report on a generation of t.
func (v *View) ViewReport(t *catalog.Table, g *catalog.Generation) (ViewReport, error) {
	s, err := v.ViewStatus(t, g)
	s.Message = s.Cause(g, v.catalog.OwnerOf(t.Object()))
	r := ViewReport{Status: s, Table: t, Generation: g, Condition: "current", Pending: s.Backlog + s.Staged, Position: v.Position()}
	for i, in := range matview.Inputs(v.catalog, t, g) {
		if err == nil && in.Table != nil && !in.Direct {
			var ends []log.Offset
			ends, err = v.Ends(in.Table)
			r.Pending += s.Unfed(i, ends)
		}
	}
	if err == nil && t.IsQueue() {
		r.Rows, err = queue.Count(v.groupOf(log.Partition{Table: t.ID}).snapshot, t)
	}
	fedAt, _ := log.ParsePosition(s.FedAt) // zero if nothing was fed
	switch {
	case s.Stopped:
		r.Condition, r.Position, r.Pending = "stopped", log.Position{}, 0
	case !s.Serves():
		r.Condition, r.Position = "building", log.Position{}
	case s.Message != "":
		r.Condition, r.Position = "failed", fedAt
	case !s.Current():
		r.Condition, r.Position = "behind", log.PositionOf(log.Part{Group: v.catalog.GroupOf(log.Partition{Table: t.ID}), Index: log.Index(s.Index - 1)})
	case g.Refresh > 0:
		r.Position = fedAt
	case r.Pending > 0:
		r.Condition, r.Position = "behind", fedAt
	}
	return r, err
}

// ViewReports returns the reports on all generations of the derived tables that v can read.
func (v *View) ViewReports() (all []ViewReport, _ error) {
	for _, t := range v.catalog.DerivedTables() {
		for _, g := range t.Derived.Generations() {
			r, err := v.ViewReport(t, g)
			if _, elsewhere := log.GroupsElsewhere(err); elsewhere {
				continue
			}
			if err != nil {
				return nil, err
			}
			all = append(all, r)
		}
	}
	for more := true; more; { // once for each level of views
		more = inheritLag(all)
	}
	return all, nil
}

// inheritLag marks the views whose sources are not current, and reports whether it has found any.
func inheritLag(all []ViewReport) (found bool) {
	late := map[log.TableID]*ViewReport{}
	for i := range all {
		if r := &all[i]; r.Generation == r.Table.Derived.Active && (r.Condition == "behind" || r.Stopped) {
			late[r.Table.ID] = r
		}
	}
	for i := range all {
		r := &all[i]
		for _, s := range r.Generation.Sources {
			if source := late[s.Table]; source != nil && r.Message == "" && r.Serves() {
				r.Condition, r.Message, found = "behind", "it waits for "+source.Table.QualifiedName(), true
				r.Position, r.Since = source.Position, cmp.Or(r.Since, source.Since)
			}
		}
	}
	return found
}

// viewCollector reports the status of derived tables when metrics are scraped.
type viewCollector struct {
	m      *Materializer
	gauges map[*prometheus.Desc]func(*ViewReport) float64
}

func newViewCollector(m *Materializer, now clock.Clock) *viewCollector {
	c := &viewCollector{m: m, gauges: map[*prometheus.Desc]func(*ViewReport) float64{}}
	add := func(name, help string, value func(*ViewReport) float64) {
		c.gauges[prometheus.NewDesc(name, help, []string{"view"}, nil)] = value
	}
	add("kalam_view_lag_seconds", "Age of the oldest change that the view has not published, or of its last refresh.",
		func(r *ViewReport) float64 { return r.Lag(clock.Micros(now)) })
	add("kalam_view_pending_changes", "Changes that the view has yet to process.", func(r *ViewReport) float64 { return float64(r.Pending) })
	add("kalam_view_rows", "Rows of the view, or jobs of the queue.", func(r *ViewReport) float64 { return float64(r.Rows) })
	add("kalam_view_state_entries", "Entries in the view's operator state.", func(r *ViewReport) float64 { return float64(r.State) })
	add("kalam_view_errors", "Rows that the view leaves out because of an error.", func(r *ViewReport) float64 { return float64(r.Errors) })
	add("kalam_view_late_events", "Events that the view has dropped as late since it was built.", func(r *ViewReport) float64 { return float64(r.Watermark.Late) })
	add("kalam_view_failed", "1 if the view has stopped or its last refresh has failed.", func(r *ViewReport) float64 { return float64(min(len(r.Message), 1)) })
	return c
}

// Describe implements prometheus.Collector.
func (c *viewCollector) Describe(out chan<- *prometheus.Desc) {
	for d := range c.gauges {
		out <- d
	}
}

// Collect implements prometheus.Collector. It reports nothing while the state cannot be read.
func (c *viewCollector) Collect(out chan<- prometheus.Metric) {
	if cat := c.m.Catalog(); cat == nil || len(cat.DerivedTables()) == 0 {
		return
	}
	v, err := c.m.View()
	if err != nil {
		return
	}
	defer v.Close()
	seen := map[string]bool{} // a lagging group may still know a dropped view of the same name
	for _, t := range v.catalog.DerivedTables() {
		r, err := v.ViewReport(t, t.Derived.Generations()[0])
		if name := t.QualifiedName(); err == nil && !seen[name] {
			seen[name] = true
			for d, value := range c.gauges {
				out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value(&r), name)
			}
		}
	}
}
