package derived

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// replaceOld checks that the query can fill the existing table, and decides what happens to its rows.
func (d *derivation) replaceOld(ctx context.Context) error {
	if err := cmp.Or(checkReplaceable(d.catalog, d.old), d.fitOld()); err != nil {
		return err
	}
	f, err := matview.ReadFinality(d.catalog, d.old, d.Materializer.Readiness().ViewStatus)
	if err != nil {
		return err
	}
	if d.force {
		d.warnOfReaders(f)
	} else if err := d.checkOptions(f); err != nil {
		return err
	}
	if d.old.AppendsResults() {
		if d.keepState() {
			return nil
		}
		return cmp.Or(d.Writer.Require(ctx, feature.Pipelines, "the replacement of a stream or a queue"), d.continueAppending())
	}
	if d.force || d.old.Derived.Active == nil {
		return nil
	}
	return cmp.Or(d.preserveRows(f), f.KeepWatermark(&d.generation))
}

// preserveRows makes a view keep the rows that a build from scratch would lose, or must not change.
func (d *derivation) preserveRows(f *matview.Finality) error {
	loss := cmp.Or(d.checkReproducible(d.old, f), d.checkReaders(f))
	if !problem.Is(loss, problem.InvalidDefinition) || !d.Writer.Has(feature.Pipelines) {
		return loss
	}
	if d.keepState() {
		return nil
	}
	return d.inherit(&f.Status, problem.As(loss))
}

// keepState reports whether the statement changes only options of a running query. If so, it makes the
// active generation continue with them.
func (d *derivation) keepState() bool {
	old, g := d.old.Derived.Active, &d.generation
	if !d.Replace || d.force || d.old.Derived.Next != nil || !d.Writer.Has(feature.Pipelines) {
		return false
	}
	status, err := d.Materializer.Readiness().ViewStatus(d.old, old)
	plan := dataflow.WithLatenessOf(old.Plan, g.Plan)
	d.inPlace = err == nil && status.Serves() && plan != nil && reflect.DeepEqual(old.Sources, g.Sources) && slices.Equal(old.Decoded, g.Decoded)
	if d.inPlace {
		g.Number, g.Start, g.KeepsRows, g.Cut, g.Plan = old.Number, old.Start, old.KeepsRows, old.Cut, plan
	}
	return d.inPlace
}

// replacement returns the new definition of an existing view or queue.
func (d *derivation) replacement() *catalog.Table {
	if d.inPlace {
		return ddl.WithGenerations(d.table, func(g *catalog.Generation) { *g = d.generation })
	}
	return ddl.WithNext(d.table, &d.generation)
}

// checkReplaceable returns an error if t cannot get another generation.
func checkReplaceable(c *catalog.Catalog, t *catalog.Table) error {
	if p := authorize.CheckReplaceable(c, t); p != nil {
		return p
	}
	if t.Derived.IsSwitching() {
		return problem.New(problem.InvalidDefinition, "%s is still switching to its new query", t.QualifiedName()).WithReason(problem.Incomplete).
			WithHint("system.materialized_views shows the progress")
	}
	return nil
}

// unforced returns the refusal of a change of t that the option force would allow.
func unforced(t *catalog.Table, format string, args ...any) error {
	return problem.New(problem.InvalidDefinition, format, args...).
		WithHint("CREATE OR REPLACE %s ... WITH (force = true) accepts this", strings.ToUpper(t.Noun()))
}

// checkLossless returns an error if the sources of t no longer have all rows that have contributed to it.
func (s *Definer) checkLossless(t *catalog.Table) error {
	v, err := s.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, used := range t.Derived.Active.Sources {
		source := v.Catalog().TableByID(used.Table)
		for p := 0; source != nil && p < source.Partitions; p++ {
			if start, err := v.Start(log.Partition{Table: source.ID, ID: log.PartitionID(p)}); err != nil {
				return err
			} else if start.Expired > 0 {
				return unforced(t, "rebuilding %s would lose the rows that have expired from %s", t.QualifiedName(), source.QualifiedName())
			}
		}
	}
	return nil
}

// checkReproducible returns an error unless a rebuild of a view's query would give the rows that it has.
func (s *Definer) checkReproducible(t *catalog.Table, f *matview.Finality) error {
	if err := s.checkLossless(t); err != nil {
		return err
	}
	if t.KeepsEarlierRows() {
		return unforced(t, "rebuilding %s would lose the results of its earlier query", t.QualifiedName())
	}
	if f.Diverges != "" {
		return unforced(t, "rebuilding %s would change its final rows, because %s", t.QualifiedName(), f.Diverges)
	}
	return nil
}

// repeated returns the generation that computes the rows of a view again, if they would stay the same.
func (s *Definer) repeated(c *catalog.Catalog, t *catalog.Table) (*catalog.Generation, error) {
	f, err := matview.ReadFinality(c, t, s.Materializer.Readiness().ViewStatus)
	if err != nil {
		return nil, err
	}
	g := *t.Derived.Active
	err = cmp.Or(checkReplaceable(c, t), s.checkReproducible(t, f), f.KeepWatermark(&g))
	if err == nil && g.Plan != nil && s.Writer.Has(feature.Pipelines) {
		g.Plan, err = dataflow.Upgrade(g.Plan)
	}
	return &g, err
}

// continueAppending makes a stream or a queue keep its rows, and get further ones from the new query.
func (d *derivation) continueAppending() error {
	t, g := d.old, &d.generation
	if !d.Queue && !d.planned.AppendOnly {
		return problem.New(problem.InvalidDefinition, "%s is a stream, but rows can leave the result of the new query", t.QualifiedName()).
			WithHint("create another view for it")
	}
	if t.Derived.Active == nil {
		return nil
	}
	status, err := d.Materializer.Readiness().ViewStatus(t, t.Derived.Active)
	g.Start = catalog.FromPrevious
	if status.Stopped {
		g.Start = catalog.FromNow
	}
	switch {
	case status.Role == matview.Waiting:
		return errBeingBuilt(t)
	case err != nil || d.force:
	case status.Stopped:
		return unforced(t, "%s has stopped, and would lack the rows since then", t.QualifiedName())
	default:
		err = d.orExtend(d.checkResumable(&status))
	}
	if status.Errors > 0 && !dataflow.IsExtension(g.Plan) {
		d.warnings = append(d.warnings, fmt.Sprintf("the rows that the old query has left out because of errors (%d) are not added, "+
			"and system.view_errors no longer lists them", status.Errors))
	}
	return err
}

// checkResumable returns an error unless a stream or a queue can continue with another query.
func (d *derivation) checkResumable(status *matview.Status) error {
	if same, err := dataflow.SameSchedule(d.old.Derived.Active, &d.generation); err != nil || !same {
		return cmp.Or(err, unforced(d.old, "another condition on now() would skip or repeat the jobs between their old and new times"))
	}
	return d.checkRecomputable(status)
}

// checkRecomputable returns an error unless the sources suffice to compute the state of a stream or a queue.
func (d *derivation) checkRecomputable(status *matview.Status) error {
	t, g := d.old, &d.generation
	if dataflow.IsStateless(g.Plan) {
		return nil
	}
	if d.Queue && status.Watermark.Late > 0 {
		return unforced(t, "the new query would count the late events that %s has dropped, and could skip jobs of open windows", t.QualifiedName())
	}
	err := d.checkLossless(t)
	if problem.Is(err, problem.InvalidDefinition) && dataflow.IsPerEvent(g) {
		d.warnings, err = append(d.warnings, "changes of a joined table no longer affect the events that have expired"), nil
	}
	if at, ok := status.Watermark.Time(); ok && problem.Is(err, problem.InvalidDefinition) && d.planned.Closing != nil {
		return d.checkRecent(at-d.planned.Closing.Reach, problem.As(err))
	}
	return err
}

// inherit makes a view keep the rows that it cannot compute again. loss is the error otherwise.
func (d *derivation) inherit(status *matview.Status, loss *problem.Error) error {
	t := d.old
	if status.Stopped {
		return loss
	}
	key, err := d.places(visibleKey(t.Schema()))
	if err != nil {
		return err
	}
	warning, err := succeed(t.Derived.Active, &d.generation, d.withUser(key))
	if err != nil {
		return d.orExtend(d.keepFinalRows(status, loss, err))
	}
	d.generation.Start, d.warnings = catalog.FromPrevious, append(d.warnings, warning)
	return nil
}

// orExtend overcomes a refusal if the new query only adds columns, and can take over all state. It is the
// last resort, because it computes no new value from the rows that the sources still have.
func (d *derivation) orExtend(refusal error) error {
	if !problem.Is(refusal, problem.InvalidDefinition) {
		return refusal
	}
	if err := dataflow.Extend(d.old.Derived.Active, &d.generation); err != nil {
		return unforced(d.old, "%s. Nor can it only gain columns: %s", problem.As(refusal).Message, err)
	}
	d.generation.Start = catalog.FromPrevious
	d.warnings = append(d.warnings, "new columns are NULL in existing rows, in values that depend on earlier events, and where their expressions fail")
	return nil
}

// succeed chooses how next continues old, and tells users what that means for the rows.
func succeed(old, next *catalog.Generation, key []int) (warning string, _ error) {
	if old.Cut != nil { // its state does not match the earlier rows
		return "", errors.New("the option lateness and the windows must stay the same")
	}
	if next.KeepsRows = dataflow.SameEvents(old, next, key); next.KeepsRows {
		return "existing rows keep their values, and new columns are NULL in them; changes of a joined table no longer affect expired events", nil
	}
	if dataflow.InheritLeaders(old, next) {
		return "in rows whose events have expired, the values that the old query did not store are NULL", nil
	}
	const kept = "groups with expired rows and closed windows keep their values, and new aggregates are NULL in them"
	switch h, err := dataflow.Inherit(old, next, key); {
	case err != nil:
		return "", err
	case h.OtherRows:
		return "the new FROM and WHERE apply only to later rows, because earlier ones cannot be counted again; existing groups keep their values, and new aggregates are NULL in them", nil
	case h.Mixes():
		return kept + "; changed aggregates apply only to their later rows", nil
	}
	return kept, nil
}

// visibleKey returns the names of the key columns that are not hidden.
func visibleKey(s *row.Schema) (names []string) {
	for _, place := range s.Key {
		if c := s.Columns[place]; !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}

// CheckUniqueIndexes returns an error if a query of the view t may violate one of its unique indexes.
func CheckUniqueIndexes(t *catalog.Table) error {
	columns, key := t.QueryColumns(), visibleKey(t.Schema())
	for _, ix := range t.Indexes {
		lacks := func(c row.Column) bool {
			return !c.Hidden && !slices.ContainsFunc(t.Declaration(ix).Parts, func(p catalog.KeyPart) bool { return p.Column == c.ID })
		}
		covers := func(places []int) bool {
			return !slices.ContainsFunc(places, func(i int) bool { return i >= len(columns) || lacks(columns[i]) })
		}
		unproven := func(g *catalog.Generation) bool { return !slices.ContainsFunc(g.Unique, covers) }
		hasKey := key != nil && covers(t.Schema().Key)
		if ix.Unique && !hasKey && slices.ContainsFunc(t.Derived.Generations(), unproven) {
			return problem.New(problem.Unsupported, "the query of %s may return duplicates for the unique index %q", t.QualifiedName(), ix.Name).
				WithHint("include the columns of the view's key or GROUP BY, or omit UNIQUE: REFRESH CONCURRENTLY needs no index")
		}
	}
	return nil
}
