package define

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rekey"
	"kalamlog.dev/kalam/query/parse"
)

// This file decides when ALTER TABLE changes the key by which rows are stored. An added primary key
// replaces the hidden key unless the table is already in use. Otherwise it remains a unique constraint.

// alterKeyed runs ALTER TABLE on a shared or user table that the caller owns.
func (s *statement) alterKeyed(ctx context.Context, c *catalog.Catalog, t *catalog.Table, st parse.AlterTable) (result.Summary, error) {
	first, alone := st.Actions[0], len(st.Actions) == 1
	switch {
	case alone && first.Kind == parse.DropColumn && first.Name == catalog.KeyColumn && t.AddedPrimaryKey() != nil:
		if err := s.Writer.Require(ctx, feature.Recovery, "DROP COLUMN _key"); err != nil {
			return result.Summary{}, err
		}
		sum, err := s.storeByKey(ctx, c, t, rekey.Change{Old: t, Whole: true})
		return sum, refuseKeyChange(t, err)
	case !s.Writer.Has(feature.Recovery) || identity.IsTemporary(t.Namespace): // only SQL sees a temporary table
		return s.applyActions(ctx, c, st)
	case s.engine.KeepHiddenKey:
		return s.applyAnywhere(ctx, c, t, st)
	case alone && first.Kind == parse.AddKey && addsPrimaryKey(first) && first.Keys[0].Index == "":
		return s.addPrimaryKey(ctx, c, t, st)
	}
	sum, err := s.applyAnywhere(ctx, c, t, st)
	if err == nil && (!t.HasHiddenKey() || slices.ContainsFunc(st.Actions, addsPrimaryKey)) {
		err = s.storeByNewKey(ctx, st.Table, !t.HasHiddenKey(), &sum)
	}
	return sum, err
}

// addsPrimaryKey reports whether an action adds a primary key that is to replace the hidden key.
func addsPrimaryKey(a parse.Alteration) bool {
	return slices.ContainsFunc(a.Keys, func(k parse.Key) bool { return k.Primary && !slices.Contains(k.Include, catalog.KeyColumn) })
}

// addPrimaryKey runs a statement with only this action. The copy validates the key, so no constraint
// is built. Invalid definitions and rows are left to applyActions, which reports them.
func (s *statement) addPrimaryKey(ctx context.Context, c *catalog.Catalog, t *catalog.Table, st parse.AlterTable) (result.Summary, error) {
	a := &alteration{statement: s, Alteration: ddl.Alter(t)}
	if a.addKeys(ctx, c, st.Actions[0]) != nil {
		return s.applyActions(ctx, c, st)
	}
	sum, err := s.storeByKey(ctx, c, a.Table(), rekey.Change{Old: t, Lossless: true, Whole: true})
	if why := rekey.ObstacleOf(err); why != "" {
		sum, err = s.applyActions(ctx, s.Catalog(s.Materializer), st)
		sum.Warnings = append(sum.Warnings, keepsHiddenKey(t, why))
	}
	return sum, err
}

// storeByNewKey follows actions that may have left a table with an added primary key.
func (s *statement) storeByNewKey(ctx context.Context, name parse.TableName, copied bool, sum *result.Summary) error {
	c := s.Catalog(s.Materializer)
	t := c.TableNamed(s.NamespaceOf(name), name.Name)
	if t == nil || t.AddedPrimaryKey() == nil {
		return nil
	}
	stored, err := s.storeByKey(ctx, c, t, rekey.Change{Old: t, Lossless: true})
	switch why := rekey.ObstacleOf(err); {
	case why != "":
		sum.Warnings = append(sum.Warnings, keepsHiddenKey(t, why))
	case err != nil && s.Transaction() == nil: // the actions are committed
		sum.Warnings = append(sum.Warnings, keepsHiddenKey(t, "the copy was interrupted"))
	case err != nil:
		return err
	case copied: // it has the warning already
		sum.Position = stored.Position
	default:
		sum.Position, sum.Warnings = stored.Position, append(sum.Warnings, stored.Warnings...)
	}
	return nil
}

func keepsHiddenKey(t *catalog.Table, why rekey.Obstacle) string {
	return fmt.Sprintf("%s keeps _key as its key outside SQL, because %s; see ALTER TABLE ... DROP COLUMN _key", t.QualifiedName(), why)
}

func refuseKeyChange(t *catalog.Table, err error) error {
	if why := rekey.ObstacleOf(err); why != "" {
		return problem.New(problem.Unsupported, "the primary key of %s cannot be changed, because %s", t.QualifiedName(), why)
	}
	return err
}

// storeByKey replaces a table with a copy that is stored by the added primary key of keyed.
func (s *statement) storeByKey(ctx context.Context, c *catalog.Catalog, keyed *catalog.Table, r rekey.Change) (result.Summary, error) {
	if err := rekey.CheckAddedKey(c, keyed); err != nil {
		return result.Summary{}, err
	}
	r.Next = ddl.StoredByPrimaryKey(keyed, !r.Lossless)
	defer s.beginRekey(ctx, &r)()
	return r.Run(ctx, c)
}

// beginRekey completes r. The function that it returns removes what a failure has left.
func (s *statement) beginRekey(ctx context.Context, r *rekey.Change) (end func()) {
	p := &proofs{statement: s, id: s.engine.sweeper.begin(), table: r.Old.ID}
	r.Definer, r.Clock, r.Name = s.derived(), s.engine.Clock, p.id
	r.BuildKeys = func(ctx context.Context, t *catalog.Table, keys []*catalog.Key) error {
		if p.keys = keys; s.Transaction() == nil {
			return p.buildKeys(ctx, t)
		}
		return proposal.AddTo(ctx, s.Transaction(), func(*catalog.Catalog) (all []mutation.Mutation, _ error) {
			for _, k := range keys {
				all = append(all, wholeBuild(t, k)...)
			}
			return all, nil
		})
	}
	return func() {
		if r.Old.IsSealed() {
			p.unguard(ctx)
		}
		s.engine.sweeper.end(p.id)
	}
}

// mayHideKey reports whether the statement may drop or convert the primary key of t.
func (s *statement) mayHideKey(t *catalog.Table) bool { return s.Translated || t.KeyAdded }

// hideKey replaces the table with a copy whose rows are stored by a hidden key. Its primary key is
// then an ordinary constraint, which can be dropped or converted.
func (p *stepper) hideKey(ctx context.Context) error {
	t := p.table()
	r := rekey.Change{Old: t, Next: ddl.StoredByHiddenKey(t)}
	defer p.beginRekey(ctx, &r)()
	sum, err := r.Run(ctx, p.x.Catalog())
	p.warnings = append(p.warnings, sum.Warnings...)
	return refuseKeyChange(t, err)
}

// unhideKey undoes hideKey before materialized views are planned again, because their keys follow from that
// of their source. old is the table before the statement. A queue must be planned first, because the copy lacks
// the conversions. alterKeyed then undoes it.
func (p *stepper) unhideKey(ctx context.Context, old *catalog.Table, readers []*catalog.StoredView) error {
	materialized := func(v *catalog.StoredView) bool { return v.Table != nil }
	appends := func(v *catalog.StoredView) bool { return materialized(v) && v.Table.AppendsResults() }
	if old.HasHiddenKey() || p.engine.KeepHiddenKey || !p.Writer.Has(feature.Recovery) ||
		!slices.ContainsFunc(readers, materialized) || slices.ContainsFunc(readers, appends) {
		return nil
	}
	return p.storeByNewKey(ctx, p.name, true, new(result.Summary)) // alterKeyed warns of an obstacle
}

// applyAnywhere is applyActions, but can also drop a primary key where Writer.CanMigrate does not
// hold. No transaction can do that, so the table is copied first, if the actions are valid.
func (s *statement) applyAnywhere(ctx context.Context, c *catalog.Catalog, t *catalog.Table, st parse.AlterTable) (none result.Summary, _ error) {
	drops := slices.ContainsFunc(st.Actions, func(a parse.Alteration) bool { return dropsStoredKey(t, a) })
	permitted := t.KeyAdded || s.Translated && authorize.For(c, s.Caller).ShowsAllRows(t)
	if !drops || !permitted || s.Transaction() != nil || s.Writer.CanMigrate(t) {
		return s.applyActions(ctx, c, st)
	}
	r := rekey.Change{Old: t, Next: ddl.StoredByHiddenKey(t)}
	defer s.beginRekey(ctx, &r)()
	planned, err := r.Plan(ctx, c)
	if err != nil {
		return none, refuseKeyChange(t, err)
	}
	if s.needsSteps(planned, st) {
		return s.applyActions(ctx, c, st)
	}
	if err := s.rehearse(ctx, planned, st); err != nil {
		return none, err
	}
	copied, err := r.Run(ctx, c)
	if err != nil {
		return none, refuseKeyChange(t, err)
	}
	sum, err := s.alterTable(ctx, st, false)
	sum.Warnings = append(copied.Warnings, sum.Warnings...)
	return sum, err
}

// rehearse returns the error that st would have with c before it reads any row.
func (s *statement) rehearse(ctx context.Context, c *catalog.Catalog, st parse.AlterTable) error {
	t := c.TableNamed(s.NamespaceOf(st.Table), st.Table.Name)
	a := &alteration{statement: s, Alteration: ddl.Alter(t)}
	if _, err := a.applyAll(ctx, c, t, st.Actions, &proofs{statement: s}); !errors.Is(err, errUnproven) {
		return err
	}
	return nil
}
