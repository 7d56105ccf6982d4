package matview

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// Finality describes what a lateness has made final in a view and its readers. Every statement that
// computes a view again consults it.
type Finality struct {
	Status   Status // of the active generation
	Diverges string // why the same query would now give other rows, or ""

	// Readers would ignore a change of the view's old rows. Each follows those that it reads.
	Readers []*catalog.Table
	// Outlasted is set if one of them may count rows that the view no longer has.
	Outlasted bool

	active *catalog.Generation
}

// ReadFinality returns the Finality of the derived table t.
func ReadFinality(c *catalog.Catalog, t *catalog.Table, statusOf func(*catalog.Table, *catalog.Generation) (Status, error)) (_ *Finality, err error) {
	f := &Finality{active: t.Derived.Active}
	if f.active == nil {
		return f, nil
	}
	if f.Status, err = statusOf(t, f.active); err != nil {
		return nil, err
	}
	f.Diverges = dataflow.Diverges(f.active.Plan, &f.Status.Progress)
	for _, reader := range timedReaders(c, t) {
		s, err := statusOf(reader, reader.Derived.Active)
		if err != nil {
			return nil, err
		}
		diverges := dataflow.Diverges(reader.Derived.Active.Plan, &s.Progress) != ""
		if _, passed := s.Watermark.Time(); !s.Stopped && (passed || diverges) {
			f.Readers, f.Outlasted = append(f.Readers, reader), f.Outlasted || diverges
		}
	}
	return f, nil
}

// timedReaders returns the views and queues with a lateness whose events come from t, even indirectly.
// It omits those that only look rows up in t, because they expect it to change.
func timedReaders(c *catalog.Catalog, t *catalog.Table) (all []*catalog.Table) {
	reached := map[log.TableID]bool{t.ID: true}
	for _, d := range c.DerivedFrom(t) {
		g := d.Derived.Active
		reached[d.ID] = g != nil && slices.ContainsFunc(g.Sources, func(s catalog.Source) bool {
			return reached[s.Table] && (s.Events.Timed || g.Lateness == 0)
		})
		if reached[d.ID] && g.Lateness > 0 {
			all = append(all, d)
		}
	}
	return all
}

// KeepWatermark makes next start at the watermark of the view, so that its final rows stay final.
func (f *Finality) KeepWatermark(next *catalog.Generation) error {
	if f.active == nil || f.active.Lateness == 0 || next.Lateness == 0 {
		return nil
	}
	w := f.Status.Watermark
	if f.Status.Stopped { // the time may have been reset
		w = dataflow.Watermark{}
	}
	return dataflow.StartAt(&w, f.active, next)
}
