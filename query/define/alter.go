package define

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write"
)

// AlterTable runs ALTER TABLE. All of its actions are one change of the catalog, which is made only
// if the existing rows satisfy the new constraints.
func (e *Engine) AlterTable(ctx context.Context, of call.Statement, once write.Once, st parse.AlterTable) (result.Summary, error) {
	s := e.begin(of, once)
	if st.Actions[0].Kind == parse.RenameTable {
		return s.renameRelation(ctx, st)
	}
	c := s.Catalog(s.Materializer)
	t, err := s.OwnTable(c, st.Table)
	if err == nil && (s.Local == nil || !s.Local.Feeds) && changesColumns(t, st.Actions) && c.CheckUnfed(t) != nil {
		return result.Summary{}, problem.New(problem.WrongState, "%s follows %s, which defines its columns and key", t.QualifiedName(), c.Objects().Feeder(t.ID)).
			WithHint("alter the table in the source, or compute further columns in a view")
	}
	if err == nil && validate.Keyable(t) == nil {
		return s.alterKeyed(ctx, c, t, st)
	}
	return s.applyActions(ctx, c, st)
}

// changesColumns reports whether actions add a column to t, or change its primary key or a column that is not generated.
func changesColumns(t *catalog.Table, actions []parse.Alteration) bool {
	return slices.ContainsFunc(actions, func(a parse.Alteration) bool {
		place, exists := t.Schema().Column(a.Name)
		switch a.Kind {
		case parse.DropColumn, parse.RenameColumn, parse.SetType:
			return exists && t.Schema().Columns[place].Generated == nil
		case parse.AddKey:
			return slices.ContainsFunc(a.Keys, func(k parse.Key) bool { return k.Primary })
		case parse.DropConstraint:
			return a.Name == t.PrimaryKeyName()
		default:
			return a.Kind == parse.AddColumn || a.Kind == parse.DropExpression
		}
	})
}

// applyActions chooses how the actions are applied.
func (s *statement) applyActions(ctx context.Context, c *catalog.Catalog, st parse.AlterTable) (result.Summary, error) {
	t := c.TableNamed(s.NamespaceOf(st.Table), st.Table.Name)
	st.Actions = keepingScales(t, st.Actions)
	switch {
	case s.needsSteps(c, st):
		return s.alterInSteps(ctx, c, st)
	case t != nil && t.IsMaterialized() && st.CreatesIndex:
		return s.indexViewKey(ctx, st)
	case t != nil && t.IsQueue():
		return s.derived().AlterQueue(ctx, t.ID, st, func() (result.Summary, error) { return s.alterTable(ctx, st, false) })
	}
	ctx, err := s.alterContext(ctx, st)
	if err != nil {
		return result.Summary{}, err
	}
	return s.alterTable(ctx, st, false)
}

// alterTable applies actions that write no rows. With fills, the caller computes the added columns.
func (s *statement) alterTable(ctx context.Context, st parse.AlterTable, fills bool) (result.Summary, error) {
	p := &proofs{statement: s}
	var warnings []string
	alter := s.Audited(func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := c.Table(s.NamespaceOf(st.Table), st.Table.Name)
		if st.IfExists && proposal.IsUnknownTable(err) {
			return nil, nil
		}
		if err == nil {
			err = cmp.Or(authorize.For(c, s.Caller).RequireOwner(t.Object()), derived.CheckAlterable(t, st.Actions))
		}
		if err != nil {
			return nil, call.At(err, st.Table.Position)
		}
		a := &alteration{statement: s, Alteration: ddl.Alter(t), guards: p.keyGuards(t), fills: fills}
		all, err := a.applyRenaming(ctx, c, t, st.Actions, p)
		warnings = a.warnings
		return all, cmp.Or(err, s.engine.options.Require(ctx, a.Options()))
	})
	// A lower retention is how a full disk is freed.
	onlyOptions := !slices.ContainsFunc(st.Actions, func(a parse.Alteration) bool { return a.Kind != parse.SetOptions && a.Kind != parse.ResetOptions })
	position, err := s.Propose(ctx, s.Once, log.ProposeOptions{FreesSpace: onlyOptions}, alter)
	if errors.Is(err, errUnproven) {
		p.id = s.engine.sweeper.begin()
		defer s.engine.sweeper.end(p.id)
		if err = p.prove(ctx); err == nil {
			position, err = s.Propose(ctx, s.Once, log.ProposeOptions{}, alter)
		}
		if err != nil {
			p.unguard(ctx)
		}
	}
	return result.Summary{Position: position, Warnings: warnings}, rejection.WithDetail(s.Catalog(s.Materializer), s.Caller, err)
}

// applyRenaming is applyAll, and makes the dependents follow if the action renames a column or a constraint.
func (a *alteration) applyRenaming(ctx context.Context, c *catalog.Catalog, t *catalog.Table, actions []parse.Alteration, p *proofs) ([]mutation.Mutation, error) {
	if first := actions[0]; first.Kind == parse.RenameConstraint {
		d := ddl.Edit(c).Add(a.applyAll(ctx, c, t, actions, p))
		return d.Add(nil, a.binder().FollowConstraint(d, t, first.Name, first.To)).Result()
	}
	if actions[0].Kind != parse.RenameColumn {
		return a.applyAll(ctx, c, t, actions, p)
	}
	d, name := ddl.Edit(c), catalog.ViewUse{Namespace: t.Namespace, Name: t.Name}
	rename := rebind.Rename{Old: name, Next: name, From: t.Schema().Spelling(actions[0].Name), To: actions[0].To}
	if slices.Contains(t.Options.PartitionBy, rename.From) {
		d.Add(nil, a.Writer.Require(ctx, feature.Conversions, "renaming a column of partition_by"))
	}
	a.rename = rename
	b := a.binder()
	err := b.Rename(ctx, d, rename, func() error { return d.Add(a.applyAll(ctx, d.Catalog, t, actions, p)).Apply() })
	a.warnings = append(a.warnings, b.Warnings...)
	return d.Add(nil, call.At(err, actions[0].Position)).Result()
}

// applyAll returns the mutations that apply actions to t. It returns errUnproven if they are valid,
// but p has yet to check the existing rows.
func (a *alteration) applyAll(ctx context.Context, c *catalog.Catalog, t *catalog.Table, actions []parse.Alteration, p *proofs) ([]mutation.Mutation, error) {
	a.DropGuards(p.owns)
	a.generated = a.generator(c, t)
	for _, action := range actions {
		if err := checkPolicies(c, t, action); err != nil {
			return nil, call.At(err, action.Position)
		}
		if action.Kind == parse.SetType {
			a.Stepwise = a.Writer.Require(ctx, feature.Lake, "a stepwise type change") == nil
		}
		if err := a.applyWithKeys(ctx, c, action); err != nil {
			return nil, call.At(err, action.Position)
		}
	}
	mayBeEmpty := a.Translated && a.Writer.Has(feature.Routines) || len(a.Schema().Columns) >= len(t.Schema().Columns)
	if err := cmp.Or(checkHasColumns(a.Schema(), mayBeEmpty), a.followDomains(ctx, c), a.bindParts(c, t, actions)); err != nil {
		return nil, err
	}
	// An invalid definition is refused before any row is read. The checks below may still change it.
	trial := ddl.Edit(c)
	if !a.rebinds && len(rebind.Retyped(t, a.Schema()).Columns) > 0 {
		trial = withoutReaders(c, t)
	}
	if err := cmp.Or(trial.ReplaceTable(a.Table(), a.Now).Err(), a.views().CheckTableChange(ctx, c, t, a.Schema())); err != nil {
		return nil, err
	}
	d := ddl.Edit(c)
	if !t.Options.DeadLetters {
		d.Add(a.topicNames().ClaimDeadLetters(ctx, c, a.Table(), c.OwnerOf(t.Object())))
	}
	setsSecurity := func(action parse.Alteration) bool { return action.Kind == parse.SetRowSecurity }
	if a.Table().RowSecurity == catalog.RowSecurityEnabled && slices.ContainsFunc(actions, setsSecurity) {
		a.warnings = append(a.warnings, derived.ProtectDependents(a.Definition, d, t)...)
		a.warnings = append(a.warnings, a.forceWarnings(c)...)
	}
	a.recheckRetyped(c)
	var unproven error
	b := a.binder()
	err := a.withReaders(ctx, b, d, t, func() error {
		all, err := a.settle(d.Catalog, t, p)
		if errors.Is(err, errUnproven) { // the readers may refuse the change before any row is read
			unproven = err
			all, err = ddl.Edit(d.Catalog).ReplaceTable(a.Table(), a.Now).Result()
		}
		if err := d.Add(all, err).Err(); err != nil {
			return err
		}
		return b.FollowColumns(d, c, changedColumns(t, a.Schema(), actions))
	})
	a.warnings = append(a.warnings, b.Warnings...)
	return d.Add(nil, cmp.Or(err, unproven)).Result()
}

// changedColumns returns the columns that actions have added to t or dropped from it, with the result next.
func changedColumns(t *catalog.Table, next *row.Schema, actions []parse.Alteration) rebind.Columns {
	notIn := func(s, other *row.Schema) (names []string) {
		for _, c := range s.Columns {
			if !c.Hidden && !slices.ContainsFunc(other.Columns, func(o row.Column) bool { return o.Number() == c.Number() }) {
				names = append(names, c.Name)
			}
		}
		return names
	}
	change := rebind.Columns{
		Relation: catalog.ViewUse{Namespace: t.Namespace, Name: t.Name}, Added: notIn(next, t.Schema()), Dropped: notIn(t.Schema(), next),
		Retypes: len(rebind.Retyped(t, next).Columns) > 0,
	}
	for _, a := range actions {
		if a.Kind == parse.DropColumn && a.Cascade {
			change.Cascading = append(change.Cascading, t.Schema().Spelling(a.Name))
		}
	}
	return change
}

// settle returns the mutations that store the altered table and build its new keys, or errUnproven.
func (a *alteration) settle(c *catalog.Catalog, t *catalog.Table, p *proofs) ([]mutation.Mutation, error) {
	unproven := p.settle(t, a.Alteration, a.unproven)
	if unproven != nil && !errors.Is(unproven, errUnproven) {
		return nil, unproven
	}
	builds, err := p.settleKeys(c, t, a)
	if err = cmp.Or(err, unproven); err != nil {
		return nil, err
	}
	all, err := a.generated.replaceTable(c, a)
	return append(all, builds...), err
}

// recheckRetyped has the proven constraints checked again if a column that they name gets another type.
func (a *alteration) recheckRetyped(c *catalog.Catalog) {
	for _, k := range a.Table().Checks {
		if k.Unproven || k.NotNull != "" {
			continue
		}
		if unaltered, err := a.Unaltered(k); err != nil || bytes.Equal(unaltered, k.Expr) {
			continue
		}
		a.recheck(c, k.Name)
	}
}

// recheck has a proven constraint checked again. If the caller may not prove it, it becomes NOT VALID.
func (a *alteration) recheck(c *catalog.Catalog, name string) {
	stored, _ := a.FindCheck(name) // the table has it
	switch {
	case !authorize.For(c, a.Caller).ShowsAllRows(c.TableByID(a.Table().ID)):
		stored.Unproven = true
	case !slices.Contains(a.unproven, name):
		a.unproven = append(a.unproven, name)
	}
}

// checkPolicies returns an error if a policy would not mean the same after an action.
func checkPolicies(c *catalog.Catalog, t *catalog.Table, action parse.Alteration) error {
	switch action.Kind {
	case parse.AddColumn:
		return policy.CheckColumn(c, t, action.Name, true)
	case parse.DropColumn:
		return policy.CheckColumn(c, t, action.Name, false)
	default:
		return nil
	}
}

// alteration applies the actions of an ALTER TABLE to a definition.
type alteration struct {
	*statement
	*ddl.Alteration
	unproven  []string // constraints whose existing rows are to be looked at
	warnings  []string
	generated *generator
	fills     bool          // see alterTable
	rename    rebind.Rename // zero unless the action renames a column

	guards  []*catalog.Key     // that the statement has added for its keys
	unbuilt []uint32           // the keys that it adds or validates
	orphans []catalog.TableKey // foreign keys of other tables whose target it drops
}

func (a *alteration) apply(action parse.Alteration) (err error) {
	if action.Column.Type, err = a.columnType(action.Column.Type); err != nil {
		return err
	}
	name := action.Name
	place, exists := a.Schema().Column(name)
	switch action.Kind {
	case parse.AddColumn:
		if exists && action.Lenient {
			return nil
		}
		return a.addColumn(action)
	case parse.DropColumn:
		if !exists && action.Lenient {
			return nil
		}
		return a.DropColumn(name)
	case parse.RenameColumn:
		return a.RenameColumn(name, action.To)
	case parse.SetType:
		if action.Using != nil {
			return problem.New(problem.Unsupported, "USING cannot convert the rows of %s", a.Table().QualifiedName())
		}
		if exists && !a.fills && reformats(a.Schema().Columns[place].Type, action.Column.Type) {
			return problem.New(problem.InvalidDefinition, "column %q cannot change to %s without USING", name, action.Column.Type.Declared())
		}
		a.SetSpelling(name, a.spelling(action.Column), a.trims(action.Column) && (a.fills || !a.mustTrim(a.Schema(), action)))
		a.KeepsScales = a.Writer.Has(feature.Safeguards)
		return a.SetType(name, action.Column.Type)
	case parse.SetDefault:
		return a.setDefault(action)
	case parse.SetNotNull:
		return a.setNotNull(name)
	case parse.DropNotNull:
		return a.DropNotNull(name)
	default:
		return a.applyToTable(action)
	}
}

func (a *alteration) applyToTable(action parse.Alteration) error {
	name := action.Name
	switch action.Kind {
	case parse.AddConstraint:
		return a.addCheck(action.Checks[0])
	case parse.DropConstraint:
		if _, err := a.FindCheck(name); err != nil && action.Lenient {
			return nil
		}
		return a.DropCheck(name)
	case parse.RenameConstraint:
		return a.RenameCheck(name, action.To)
	case parse.ValidateConstraint:
		c, err := a.FindCheck(name)
		if err == nil && c.Unproven {
			a.unproven = append(a.unproven, name)
		}
		return err
	case parse.SetRowSecurity:
		if action.To == parse.Forced || action.To == parse.Unforced {
			a.ForceRowSecurity(action.To == parse.Forced)
		} else {
			a.SetRowSecurity(catalog.RowSecurity(action.To))
		}
		return nil
	case parse.SetOptions, parse.ResetOptions:
		return a.setOptions(action)
	default:
		return problem.New(problem.Unsupported, "RENAME TO stands alone in an ALTER TABLE")
	}
}

func (a *alteration) setDefault(action parse.Alteration) error {
	place, ok := a.Schema().Column(action.Name)
	if !ok {
		return a.SetDefault(action.Name, nil)
	}
	column := action.Column
	column.Name, column.Type = action.Name, a.Schema().Columns[place].Type
	def, err := a.columnDefault(column)
	if err != nil {
		return err
	}
	return a.SetDefault(action.Name, def)
}

func (a *alteration) setNotNull(name string) error {
	if err := a.SetNotNull(name); err != nil {
		return err
	}
	for _, c := range a.Table().Checks {
		if c.NotNull == a.Schema().Spelling(name) && c.Unproven {
			a.unproven = append(a.unproven, c.Name)
		}
	}
	return nil
}

func (a *alteration) addCheck(c parse.Check) error {
	t := a.Table()
	k, err := a.constraint(t, a.Schema(), c)
	if err != nil {
		return err
	}
	if c.Name == "" {
		k.Name = a.FreeName(k.Name)
	}
	k.Unproven = true
	if !c.NotValid {
		a.unproven = append(a.unproven, k.Name)
	}
	if err = a.AddCheck(k); problem.Is(err, problem.InvalidDefinition) {
		return a.WithState(err, proposal.DuplicateObject)
	}
	return err
}

func (a *alteration) setOptions(action parse.Alteration) error {
	changed := a.Table()
	for _, o := range action.Options {
		if o.Name == "type" || o.Name == "partitions" || o.Name == "partition_by" {
			return problem.New(problem.Unsupported, "option %s is fixed when a table is created", o.Name)
		}
		if action.Kind == parse.ResetOptions && o.Name == "abandoned" { // only a subscription sets it
			a.ClearAbandoned()
			continue
		}
		if action.Kind == parse.ResetOptions {
			o.Value = option.ResetValue(o.Name)
		}
		if changed.IsQueue() && (o.Name == "lease" || o.Name == "attempts") {
			if err := derived.AlterQueueOption(a.Alteration, o); err != nil {
				return err
			}
		} else if err := a.engine.options.Set(changed, o); err != nil {
			return err
		}
	}
	a.setParameters(a.Tuning(), action.Options, action.Kind == parse.ResetOptions)
	option.KeepEvents(changed)
	*a.Options() = changed.Options
	if changed.Evicts {
		a.AllowEviction()
	}
	return nil
}
