package materializer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/rights"
)

// A node that refused or ignored what a newer release has applied would diverge from it. So apply
// stops the node at anything that this release cannot have proposed. Feature versions prevent that
// from happening; these checks catch a feature that was added without one.

// errUnknown returns the error with which apply stops at what it does not understand.
func errUnknown(cause error) error {
	return fmt.Errorf("this release does not understand the entry; if a newer release wrote it, run that one: %w", cause)
}

// explainUnknown turns the error of a batch that does not decode into errUnknown.
func explainUnknown(err error) error {
	if errors.Is(err, errBatch) {
		return errUnknown(err)
	}
	return err
}

// errBatch is the ErrDamaged of a batch or a mutation, as opposed to one of the stored state.
var errBatch = fmt.Errorf("unknown format or operation: %w", ErrDamaged)

// checkUnderstood returns errUnknown if m has something unknown. Most of that makes apply refuse m,
// so only refused mutations and those of the catalog are inspected.
func (s *step) checkUnderstood(m *rawMutation, refused *problem.Error) error {
	id := m.partition.Table
	if refused == nil && !isCatalog(id) && id != SystemDefinitions {
		return nil
	}
	t := s.catalog.TableByID(id)
	var err error
	switch {
	case t == nil && id < FirstUserTable:
		err = fmt.Errorf("unknown system table %d", id)
	case id < FirstUserTable && m.schema > t.Schema().Version:
		err = fmt.Errorf("unknown version %d of %s", m.schema, t.QualifiedName())
	case (m.op == Insert || m.op == Upsert) && len(m.row) > 0 && m.row[0] != rowFormat:
		err = fmt.Errorf("unknown row format %d", m.row[0])
	case t != nil:
		err = cmp.Or(s.unknownInExpressions(t, m), unknownInCatalog(t, m))
	}
	if err != nil {
		return errUnknown(errors.New(err.Error())) // not a refusal any more
	}
	return nil
}

func (s *step) unknownInExpressions(t *Table, m *rawMutation) error {
	for _, a := range append(slices.Clip(m.set), rawAssignment{expr: m.where}) {
		if a.expr == nil {
			continue
		}
		n, err := expr.Decode(a.expr)
		if errors.Is(err, expr.ErrUnknown) {
			return err
		}
		// The releases that wrote batches without a budget did not call checkKnown.
		if err == nil && s.reader.budget != (expr.Allowance{}) {
			if err := compileUnsure(t, n, s.reader.budget); problem.Is(err, problem.UnknownFunction) {
				return err
			}
		}
	}
	return nil
}

// compileUnsure compiles n as apply does, unless it surely has only known functions and operators.
func compileUnsure(t *Table, n expr.Node, a expr.Allowance) error {
	if expr.SurelyKnown(n) {
		return nil
	}
	_, err := expr.NewBudget(a).CompileStored(n, t.plan().fields)
	return err
}

// checkKnown refuses a batch with a function or operator that does not exist, so that no input
// can make apply stop.
func (w *Writer) checkKnown(ctx context.Context, b *Batch) error {
	check := func(m *Mutation, n expr.Node) error {
		if w.catalog == nil || expr.SurelyKnown(n) {
			return nil
		}
		t := w.catalog().TableByID(m.Partition.Table)
		if t == nil {
			return errNoTable(m.Partition.Table)
		}
		return compileUnsure(t, n, w.allowance(ctx))
	}
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if err := check(m, m.Where); err != nil {
			return err
		}
		for _, a := range m.Set {
			if err := check(m, a.Expr); err != nil {
				return err
			}
		}
	}
	return nil
}

// unknownInCatalog inspects a row that m writes to the system table t.
func unknownInCatalog(t *Table, m *rawMutation) error {
	if t.ID >= FirstUserTable || m.op != Insert && m.op != Upsert {
		return nil
	}
	row, err := t.DecodeRow(m.row)
	if err != nil {
		return nil //nolint:nilerr // apply refuses a damaged row
	}
	if isRights(t.ID) {
		return unknownInRights(t, row)
	}
	place, ok := t.Schema().Column("definition")
	switch {
	case !ok:
		return nil
	case t.ID == SystemViews:
		return unknownField(row.Column(place), new(StoredView))
	}
	defined := new(Table)
	if err := unknownField(row.Column(place), defined); err != nil {
		return err
	}
	return defined.unknownPart()
}

func unknownInRights(t *Table, row Row) error {
	named := func(name string) expr.Value {
		place, _ := t.Schema().Column(name)
		return row.Column(place)
	}
	switch t.ID {
	case SystemRoles:
		return unknownField(named("limits"), new(rights.Limits))
	case SystemTokens:
		return unknownField(named("scope"), new(rights.TokenScope))
	case SystemGrants:
		return unknownPrivilege(named("privileges"))
	case SystemPolicies:
		return unknownPrivilege(named("command"))
	default:
		return nil
	}
}

func unknownPrivilege(v expr.Value) error {
	if v.IsNull() || v.Str() == "" {
		return nil
	}
	_, err := identity.ParseAccess(v.Str())
	return err
}

// unknownField decodes a JSON value, and returns an error only for a field that into lacks. Apply
// refuses JSON with other faults.
func unknownField(v expr.Value, into any) error {
	if v.Kind() != expr.JSON {
		return nil
	}
	d := json.NewDecoder(strings.NewReader(v.Str()))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil && strings.Contains(err.Error(), "unknown field") {
		return fmt.Errorf("a definition has an %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	return nil
}

// unknownPart returns an error for a kind, type or function that this release does not have. Every
// release validates a definition before it proposes it.
func (t *Table) unknownPart() error {
	if !slices.Contains([]TableKind{"", Shared, User, Stream}, t.Kind) {
		return fmt.Errorf("unknown table type %q", t.Kind)
	}
	if !slices.Contains([]RowSecurity{"", RowSecurityEnabled, RowSecurityDisabled}, t.RowSecurity) {
		return fmt.Errorf("unknown row security %q", t.RowSecurity)
	}
	if len(t.Versions) == 0 || slices.Contains(t.Versions, nil) {
		return nil
	}
	for _, s := range t.Versions {
		for _, c := range s.Columns {
			if !c.Type.IsKnown() {
				return fmt.Errorf("column %q has an unknown type", c.Name)
			}
			if d := c.Default; d != nil && d.Func != "" && expr.DefaultKinds(d.Func) == nil {
				return fmt.Errorf("unknown default function %s()", d.Func)
			}
		}
	}
	for _, c := range t.Checks {
		n, err := c.Node()
		if err == nil && !expr.SurelyKnown(n) {
			_, err = unlimited.CompileFilter(n, t.Schema().Fields())
		}
		if errors.Is(err, expr.ErrUnknown) || problem.Is(err, problem.UnknownFunction) {
			return fmt.Errorf("constraint %q: %w", c.Name, err)
		}
	}
	return nil
}
