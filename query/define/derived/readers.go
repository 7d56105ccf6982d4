package derived

import (
	"reflect"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/view/viewplan"
)

// checkReaders returns an error if a build from scratch may change rows that are final for a reader.
func (d *derivation) checkReaders(f *matview.Finality) error {
	if f.Readers == nil || d.onlyAddsColumns() {
		return nil
	}
	return unforced(d.old, "rebuilding %s would change rows that are final for %s", d.old.QualifiedName(), d.readerNames(f))
}

// onlyAddsColumns reports whether the new query has the old plan for the old columns, and keeps no row
// open or visible for longer.
func (d *derivation) onlyAddsColumns() bool {
	old, g := d.old.Derived.Active, &d.generation
	if d.order == nil || g.Lateness > old.Lateness || d.extendsTTL() || !slices.Equal(old.Decoded, g.Decoded) {
		return false
	}
	o := d.planOptions(d.order)
	o.Expiry, o.Omitted = g.Expiry, len(g.Added)
	o.Expiry.TTL = old.TTL
	narrow, err := viewplan.Build(g.Query, o)
	for i := range min(len(narrow.Sources), len(old.Sources)) { // the planner does not set it
		narrow.Sources[i].Events.Relayed = old.Sources[i].Events.Relayed
	}
	return err == nil && reflect.DeepEqual(old.Sources, narrow.Sources) && dataflow.WithLatenessOf(old.Plan, narrow.Plan) != nil
}

func (d *derivation) extendsTTL() bool {
	old, next := d.old.Derived.Active.TTL, d.generation.TTL
	return old > 0 && (next == 0 || next > old)
}

// checkOptions rejects the options that mislead readers even if the view keeps its final rows.
func (d *derivation) checkOptions(f *matview.Finality) error {
	switch t := d.old; {
	case f.Readers == nil:
	case t.Derived.Active.Lateness > 0 && d.generation.Lateness == 0:
		return unforced(t, "without a lateness, %s would accept events that are late for %s", t.QualifiedName(), d.readerNames(f))
	case f.Outlasted && d.extendsTTL() && d.expiresOpenRows(&f.Status):
		return unforced(t, "a longer ttl would restore the expired rows of open windows in %s, which would count twice in %s; "+
			"retry when its watermark trails the clock by less than its ttl", t.QualifiedName(), d.readerNames(f))
	}
	return nil
}

// expiresOpenRows reports whether the ttl may have removed rows that are not final.
func (d *derivation) expiresOpenRows(s *matview.Status) bool {
	at, passed := s.Watermark.Time()
	frontier := d.old.Derived.Active.Frontier
	stays := func(t catalog.ResultTime) bool { return t.Leaves != nil && at-t.Lag+*t.Leaves > d.Now }
	return s.State > 0 && (!passed || frontier == nil || !slices.ContainsFunc(frontier.Times, stays))
}

// warnOfReaders names the readers that do not follow a forced replacement.
func (d *derivation) warnOfReaders(f *matview.Finality) {
	if f.Readers != nil && (!d.old.AppendsResults() || d.checkOptions(f) != nil) {
		d.warnings = append(d.warnings, "readers with a lateness keep their final rows, and may now disagree with this view; "+
			"replace them in this order WITH (force = true): "+d.readerNames(f))
	}
}

// readerNames lists f.Readers, with one placeholder for all that the caller cannot see.
func (d *derivation) readerNames(f *matview.Finality) string {
	return strings.Join(authorize.For(d.catalog, d.Caller).VisibleNames(f.Readers), ", ")
}
