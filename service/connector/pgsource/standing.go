package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/query/write/connectortx"
	"kalamlog.dev/kalam/service/connector"
)

// A table is followed, needs a copy, or has stopped. This file moves tables out of the first state, and tells
// their readers and the operator.

// tableError ends the following of one table.
type tableError struct {
	oid   uint32
	why   string // it needs a copy
	fault error  // nil unless a copy would not help
}

func (e *tableError) Error() string { return fmt.Sprintf("table %d: %s %v", e.oid, e.why, e.fault) }

// needsCopy returns the error for a table that has changed in a way that no message describes.
func needsCopy(t *table, why string) error { return &tableError{oid: t.OID, why: why} }

// blame makes a final error that of one table. It accepts nil.
func blame(t *table, err error) error {
	if !connector.IsFinal(err) {
		return err
	}
	if problem.Is(err, problem.KeyNotFound) {
		return needsCopy(t, "a changed row is missing")
	}
	return &tableError{oid: t.OID, fault: err}
}

// explainRefusal adds the remedy to the error of rows that a table has refused.
func explainRefusal(t *table, err error) error {
	if _, explained := errors.AsType[*rowError](err); !explained {
		err = connector.Explain(err, "cannot apply the changes of "+t.String(),
			"remove the constraint or correct the source, and run ALTER SUBSCRIPTION ... ENABLE")
	}
	return blame(t, err)
}

// attribute is explainRefusal for the changes of several tables. An error that names none stops all of them.
func (f *follower) attribute(err error) error {
	if !connector.IsFinal(err) {
		return err
	}
	p, c := problem.As(err), f.Materializer.Catalog()
	for _, t := range f.tables {
		if own := c.TableByID(t.Local); own != nil && own.Namespace == p.Schema && own.Name == p.Table {
			return explainRefusal(t, err)
		}
	}
	return connector.Explain(err, "cannot apply the changes of the source", "remove the cause and run ALTER SUBSCRIPTION ... ENABLE, or "+copyHint)
}

// setAside ceases to follow a table. A table that the failed transaction would have provided is left to a survey.
func (f *follower) setAside(x *connectortx.Transaction, e *tableError) error {
	t := f.tables[e.oid]
	if t == nil {
		f.newer[e.oid] = recency{unannounced: true}
		return nil
	}
	s := t.state
	s.Copied, s.Stale, s.Fault = 0, e.why, nil
	if e.fault != nil {
		message, hint := connector.Describe(e.fault)
		s.Fault = &connectordef.Fault{Message: fmt.Sprintf("%.2000s", message), Hint: hint, Epoch: f.Epoch}
		s.Lapsed = true
		delete(f.faultShapes, t.OID)
	} else {
		f.Logger.Warn("a table is copied again", "table", t.String(), "reason", e.why)
	}
	if c := f.copies.byOID[t.OID]; c != nil && (e.fault != nil || c.installed) {
		if err := f.copies.discard(c); err != nil {
			return err
		}
	}
	f.poke()
	return f.put(x, t.with(s))
}

// absorb sets a table aside within the current transaction, and returns any other error. If that already has
// rows of the table, the stream must start again, because they may be only a part of it.
func (a *applier) absorb(ctx context.Context, err error) error {
	e, ok := errors.AsType[*tableError](err)
	if !ok || a.touched[e.oid] {
		return err
	}
	delete(a.announced, e.oid)
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	return a.setAside(a.x, e)
}

// heedStatements sets aside the tables that a statement has asked to copy, and lets stopped ones try again.
func (f *follower) heedStatements(ctx context.Context) error {
	var asked []*table
	for _, t := range f.tables.sorted() {
		if t.isFollowed() && (f.position.Load() == 0 || t.Copied < f.Restarts[t.Local]) || t.Fault != nil && t.Fault.Epoch < f.Epoch {
			asked = append(asked, t)
		}
	}
	if asked == nil {
		return nil
	}
	return f.transact(ctx, func(x *connectortx.Transaction) (err error) {
		for i := 0; err == nil && i < len(asked); i++ {
			err = f.setAside(x, &tableError{oid: asked[i].OID, why: "a statement has requested it"})
		}
		return err
	})
}

// usesIn returns the Uses that the subscription needs, and whether those in a catalog differ. A running job may have
// given its table another ID.
func (f *follower) usesIn(c *catalog.Catalog) (o catalog.Object, differs bool, _ error) {
	stored := c.Objects().ByID(f.ID)
	if stored == nil {
		return o, false, errors.New("the subscription was dropped")
	}
	o = *stored
	o.Uses = usesOf(f.tables, f.Writer.Has(feature.Conversions))
	o.Uses = slices.DeleteFunc(o.Uses, func(u catalog.Use) bool { return c.TableByID(u.Table) == nil })
	for _, u := range stored.Uses {
		released := slices.ContainsFunc(f.left, func(t *table) bool { return t.Local == u.Table })
		if f.job != nil && !released && f.tables.following(u.Table) == nil {
			o.Uses = append(o.Uses, u)
		}
	}
	marks := func(uses []catalog.Use) map[log.TableID]catalog.Outdated {
		all := make(map[log.TableID]catalog.Outdated, len(uses))
		for _, u := range uses {
			all[u.Table] = u.Outdated
		}
		return all
	}
	return o, !maps.Equal(marks(o.Uses), marks(stored.Uses)), nil
}

// usesOf returns the Uses of a subscription with some tables. marks says whether the cluster can store Outdated.
func usesOf(all tables, marks bool) (uses []catalog.Use) {
	for _, t := range all.sorted() {
		u := catalog.Use{Table: t.Local}
		if marks {
			u.Outdated = t.Outdated()
		}
		uses = append(uses, u)
	}
	return uses
}

func (f *follower) storeUses(ctx context.Context, x *connectortx.Transaction) error {
	if _, differs, err := f.usesIn(x.Catalog()); !differs {
		return err
	}
	return x.Edit(ctx, func(d *ddl.Editor) error {
		o, _, err := f.usesIn(d.Catalog)
		return cmp.Or(err, d.PutObject(o, nil, 0).Err())
	})
}

// markStopped tells the readers of all tables that the subscription does not run. The next run corrects the marks,
// so a failure is only logged.
func (f *follower) markStopped(ctx context.Context) {
	if err := f.MarkStopped(ctx); err != nil && ctx.Err() == nil {
		f.Logger.Warn("cannot mark the tables of a stopped subscription", "error", err)
	}
}

// setAbandoned tells the policies and views of a table whether the source has dropped it.
func (f *follower) setAbandoned(ctx context.Context, x *connectortx.Transaction, id log.TableID, abandoned bool) error {
	t := x.Catalog().TableByID(id)
	if t == nil || t.Abandoned == abandoned || !f.Writer.Has(feature.Conversions) {
		return nil
	}
	return x.Edit(ctx, func(d *ddl.Editor) error { return d.SetAbandoned(t, abandoned).Err() })
}

// reportState derives the state of the subscription from those of its tables.
func (f *follower) reportState() {
	var faults []error
	var copied []string
	for _, t := range f.tables.sorted() {
		progress, trouble := f.copies.progressOf(t.OID)
		switch {
		case t.Fault != nil:
			faults = append(faults, connector.WithHint(errors.New(t.Fault.Message), t.Fault.Hint))
		case trouble != nil:
			faults = append(faults, trouble)
		case !t.isFollowed():
			copied = append(copied, t.String()+": "+progress)
		}
	}
	for _, oid := range slices.Sorted(maps.Keys(f.refused)) {
		faults = append(faults, f.refused[oid])
	}
	var dropped []string
	for _, t := range f.left {
		if own := f.Materializer.Catalog().TableByID(t.Local); own != nil && own.Abandoned {
			dropped = append(dropped, t.String())
		}
	}
	state, detail := connectordef.Running, summarize(copied, dropped, len(faults))
	if faults != nil {
		state = connectordef.Degraded
	} else if copied != nil {
		state = connectordef.Copying
	}
	f.Continue(state, detail, cmp.Or(faults...))
}

func summarize(copied, dropped []string, faults int) string {
	const shown = 3
	first := func(all []string, separator string) string {
		if len(all) <= shown {
			return strings.Join(all, separator)
		}
		return fmt.Sprintf("%s and %d more tables", strings.Join(all[:shown], separator), len(all)-shown)
	}
	var parts []string
	if copied != nil {
		parts = append(parts, first(copied, "; "))
	}
	if faults > 1 {
		parts = append(parts, fmt.Sprintf("%d tables have an error", faults))
	}
	if dropped != nil {
		parts = append(parts, "the source has dropped "+first(dropped, ", "))
	}
	return strings.Join(parts, "; ")
}
