package define

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write"
)

// An ALTER TABLE that must write or convert rows runs as several steps of a transaction, which holds the lock of
// the table. In Kalam's dialect, only USING and the removal of an added primary key do so.

// stepper runs such a statement.
type stepper struct {
	*statement
	x         *write.Interactive
	name      parse.TableName
	converted []string // the columns that earlier actions have rewritten
	warnings  []string
}

// needsSteps reports whether the caller may run st, and one change of the catalog is not enough.
func (s *statement) needsSteps(c *catalog.Catalog, st parse.AlterTable) bool {
	t, err := s.OwnTable(c, st.Table)
	if err == nil && isAppendOnly(t) {
		return slices.ContainsFunc(st.Actions, func(a parse.Alteration) bool { return s.convertsAppended(c, t, a) || s.retypesInSteps(c, t, a) })
	}
	return err == nil && validate.Keyable(t) == nil && slices.ContainsFunc(st.Actions, func(a parse.Alteration) bool {
		if a.Kind == parse.DropColumn && a.Cascade {
			if views, _ := ddl.Edit(c).DropColumnReaders(t, t.Schema().Spelling(a.Name)).Result(); len(views) > 0 {
				return true
			}
		}
		return a.Using != nil || s.retypesInSteps(c, t, a) || s.dropsPolicies(c, t, a) || s.mayHideKey(t) && dropsStoredKey(t, a) ||
			a.Kind == parse.SetType && s.hasLongValues(t, a.Name) || s.Translated && (s.addsComputed(t, a) || a.Kind == parse.SetType && (!s.widens(c, t, a) || s.mustTrim(t.Schema(), a)))
	})
}

// dropsPolicies reports whether an action cascades to policies.
func (s *statement) dropsPolicies(c *catalog.Catalog, t *catalog.Table, a parse.Alteration) bool {
	return s.Translated && a.Kind == parse.DropColumn && a.Cascade && len(policy.Reading(c, t, a.Name)) > 0
}

// addsComputed reports whether an action adds a column whose value differs between rows.
func (s *statement) addsComputed(t *catalog.Table, a parse.Alteration) bool {
	if _, exists := t.Schema().Column(a.Name); a.Kind != parse.AddColumn || exists {
		return false
	}
	c, _ := s.withDomainDefault(a.Column)
	return isGenerated(c) || expr.Calls(c.Default, funckind.Random)
}

func dropsStoredKey(t *catalog.Table, a parse.Alteration) bool {
	if _, place, err := visibleColumn(t.Schema(), a.Name); a.Kind == parse.DropColumn {
		return err == nil && t.Schema().IsKey(place)
	}
	return a.Kind == parse.DropConstraint && t.HasStoredPrimaryKey() && a.Name == t.PrimaryKeyName()
}

func (s *statement) alterInSteps(ctx context.Context, c *catalog.Catalog, st parse.AlterTable) (none result.Summary, _ error) {
	p := &stepper{statement: s, x: s.Transaction(), name: st.Table}
	if p.x == nil {
		return none, write.ErrNeedsTransaction
	}
	t, err := s.OwnTable(c, st.Table)
	rewrites := func(a parse.Alteration) bool {
		return a.Kind == parse.SetType || s.addsComputed(t, a) || !t.KeyAdded && dropsStoredKey(t, a)
	}
	if err == nil && slices.ContainsFunc(st.Actions, rewrites) && !authorize.For(c, s.Caller).ShowsAllRows(t) {
		err = problem.New(problem.Forbidden, "%s holds the rows of other users too: only administrators may rewrite them", t.QualifiedName())
	}
	if err == nil {
		err = p.x.Freeze(ctx, c, t)
	}
	for rest := st.Actions; err == nil && len(rest) > 0; {
		count := 0
		for count < len(rest) && rest[count].Kind == parse.SetType {
			count++
		}
		if count > 0 {
			err = p.retype(ctx, rest[:count])
		} else {
			err = call.At(p.apply(ctx, rest[0]), rest[0].Position)
		}
		rest = rest[max(count, 1):]
	}
	return result.Summary{Warnings: p.warnings}, rejection.WithDetail(p.x.Catalog(), s.Caller, err)
}

// table returns the current definition, which the lock keeps from being dropped.
func (p *stepper) table() *catalog.Table {
	t, _ := p.x.Catalog().Table(p.NamespaceOf(p.name), p.name.Name)
	return t
}

// step changes the catalog without an entry in the audit log.
func (p *stepper) step(ctx context.Context, f func(*ddl.Editor) error) error {
	return proposal.AddTo(ctx, p.x, proposal.Edited(f))
}

// redefine applies actions that write no rows.
func (p *stepper) redefine(ctx context.Context, actions ...parse.Alteration) error {
	sum, err := p.alterTable(ctx, parse.AlterTable{Table: p.name, Actions: actions}, true)
	p.warnings = append(p.warnings, sum.Warnings...)
	return err
}

func (p *stepper) apply(ctx context.Context, a parse.Alteration) (err error) {
	if t := p.table(); isAppendOnly(t) && !p.convertsAppended(p.x.Catalog(), t, a) {
		sum, err := p.alterTable(ctx, parse.AlterTable{Table: p.name, Actions: []parse.Alteration{a}}, false)
		p.warnings = append(p.warnings, sum.Warnings...)
		return err
	}
	if t := p.table(); p.dropsPolicies(p.x.Catalog(), t, a) {
		drop := func(d *ddl.Editor) error { return p.cascadeToPolicies(d, policy.Reading(d.Catalog, t, a.Name)) }
		if err := p.step(ctx, drop); err != nil {
			return err
		}
	}
	switch t := p.table(); {
	case p.addsComputed(t, a):
		return p.addComputed(ctx, a)
	case a.Kind == parse.SetType:
		err = p.convert(ctx, a)
		a.Using = nil
	case p.mayHideKey(t) && dropsStoredKey(t, a):
		err = p.hideKey(ctx)
	}
	if t := p.table(); err == nil && a.Kind == parse.DropColumn && a.Cascade {
		err = p.step(ctx, func(d *ddl.Editor) error {
			return d.DropColumnReaders(t, t.Schema().Spelling(a.Name)).Apply()
		})
	}
	if err != nil {
		return err
	}
	return p.redefine(ctx, a)
}

// addComputed adds a column, fills it, and then adds its constraints.
func (p *stepper) addComputed(ctx context.Context, a parse.Alteration) error {
	later := []parse.Alteration{{Kind: parse.AddKey, Keys: a.Keys}}
	if a.Column.NotNull {
		later = append(later, parse.Alteration{Kind: parse.SetNotNull, Name: a.Name})
	}
	for _, check := range a.Checks {
		later = append(later, parse.Alteration{Kind: parse.AddConstraint, Checks: []parse.Check{check}})
	}
	a.Column.NotNull, a.Keys, a.Checks = false, nil, nil
	own := a.Column
	if t, _ := p.columnType(own.Type); t.Domains() != nil && !isGenerated(own) { // the domain may forbid NULL
		later = append([]parse.Alteration{
			{Kind: parse.SetType, Name: a.Name, Column: parse.ColumnDef{Name: own.Name, Type: own.Type, Spelling: own.Spelling}},
			{Kind: parse.SetDefault, Name: a.Name, Column: own},
		}, later...)
		a.Column, _ = p.withDomainDefault(own)
		a.Column.Type = t.WithoutDomain()
	}
	if err := p.redefine(ctx, a); err != nil {
		return err
	}
	p.warnings = slices.DeleteFunc(p.warnings, func(w string) bool { return w == unfilledWarning(own.Name) })
	if err := p.fillColumn(ctx, a.Column); err != nil {
		return err
	}
	return p.redefine(ctx, later...)
}

// fillColumn gives all rows the default of a column, without firing triggers. A new sequence numbers
// them in the order of their keys.
func (p *stepper) fillColumn(ctx context.Context, c parse.ColumnDef) error {
	if c.Sequence == nil {
		fill := parse.Update{Table: p.name, Set: []parse.Set{{Column: c.Name}}}
		terms := p.x.Terms(p.Call)
		terms.Backfill = true
		return p.engine.Writes.Update(ctx, p.Statement, terms, nil, fill, new(result.Buffer))
	}
	t, numbers := p.table(), drafting.Numbers{IDs: p.IDs, Catalog: p.x.Catalog(), Drawn: p.Drawn}
	place, _ := t.Schema().Column(c.Name)
	next := func(datum.Row) (datum.Value, error) { return numbers.Next(t.Schema().Columns[place].Sequence()) }
	_, err := p.x.Stream(ctx, func(emit func(mutation.Mutation) error) error { return p.patchRows(ctx, t, place, next, emit) })
	return err
}

// patchRows emits a patch of one column for each row of t, in the order of their keys.
func (p *stepper) patchRows(ctx context.Context, t *catalog.Table, place int, value converter, emit func(mutation.Mutation) error) error {
	return p.x.Scan(ctx, t, func(m mutation.Mutation, r *row.Row) error {
		v, err := value(r)
		if err != nil {
			return err
		}
		kept, err := result.Keep([]datum.Value{v})
		if err != nil {
			return err
		}
		m.Set = []mutation.Assignment{{Column: place, Expr: expr.Literal{Value: kept[0]}}}
		return emit(m)
	})
}
