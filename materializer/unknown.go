package materializer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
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
	if errors.Is(err, mutation.ErrBatch) {
		return errUnknown(err)
	}
	return err
}

// checkUnderstood returns errUnknown if m has something unknown. Most of that makes apply refuse m,
// so only refused mutations and those of the catalog are inspected.
func (s *step) checkUnderstood(m *mutation.Raw, refused *problem.Error) error {
	id := m.Partition.Table
	if refused == nil && !catalog.IsCatalogTable(id) && id != catalog.SystemDefinitions {
		return nil
	}
	t := s.catalog.TableByID(id)
	var err error
	switch {
	case t == nil && id < catalog.FirstUserTable:
		err = fmt.Errorf("unknown system table %d", id)
	case id < catalog.FirstUserTable && m.Schema > t.Schema().Version:
		err = fmt.Errorf("unknown version %d of %s", m.Schema, t.QualifiedName())
	case (m.Op == mutation.Insert || m.Op == mutation.Upsert) && len(m.Row) > 0 && m.Row[0] != row.Format && !row.HasOwnDigits(m.Row):
		err = fmt.Errorf("unknown row format %d", m.Row[0])
	case t != nil:
		err = cmp.Or(s.unknownInExpressions(t, m), validate.Understood(t, m))
	}
	if err != nil {
		return errUnknown(errors.New(err.Error())) // not a refusal any more
	}
	return nil
}

func (s *step) unknownInExpressions(t *catalog.Table, m *mutation.Raw) error {
	for _, a := range append(slices.Clip(m.Set), mutation.RawAssignment{Expr: m.Where}) {
		if a.Expr == nil {
			continue
		}
		n, err := expr.Decode(a.Expr)
		if errors.Is(err, datum.ErrUnknown) {
			return err
		}
		// The releases that wrote batches without a budget did not call checkKnown.
		if err == nil && s.reader.Budget != (meter.Allowance{}) {
			if err := compileUnsure(t, n, s.reader.Budget); problem.Is(err, problem.UnknownFunction) {
				return err
			}
		}
	}
	return nil
}

// compileUnsure compiles n as apply does, unless it surely has only known functions and operators.
func compileUnsure(t *catalog.Table, n expr.Node, a meter.Allowance) error {
	if expr.SurelyKnown(n) {
		return nil
	}
	_, err := expr.CompileStoredWithin(meter.NewBudget(a), n, t.Fields())
	return err
}

// checkKnown refuses a batch with a function or operator that does not exist, so that no input
// can make apply stop. During an upgrade, it first removes what only this release knows.
func (w *Writer) checkKnown(ctx context.Context, b *mutation.Batch) error {
	if w.catalog != nil && !w.Has(feature.Safeguards) {
		dropExactValues(w.catalog(), b)
	}
	if w.catalog != nil && !w.Has(feature.Conversions) && dropOwnDigits(w.catalog(), b) != nil {
		if err := w.Require(ctx, feature.Conversions, "a value with more decimal places than its NUMERIC column"); err != nil {
			return err
		}
	}
	check := func(m *mutation.Mutation, n expr.Node) error {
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
		if m.Op == mutation.Redefine && m.Version == mutation.AnyVersion {
			break // a Preview has compiled the others, with definitions that only the batch has
		}
		if m.Partition.Table < catalog.FirstUserTable && w.catalog != nil && w.features.Active() < feature.Transactions {
			if what := catalogstore.NewInTransactions(w.catalog(), m); what != "" {
				if err := w.Require(ctx, feature.Transactions, what); err != nil {
					return err
				}
			}
		}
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
