package validate

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// Understood returns an error if the row that m writes to the system table t contains
// something that this release does not know.
func Understood(t *catalog.Table, m *mutation.Raw) error {
	if t.ID >= catalog.FirstUserTable || m.Op != mutation.Insert && m.Op != mutation.Upsert {
		return nil
	}
	row, err := t.DecodeRow(m.Row)
	if err != nil {
		return nil //nolint:nilerr // apply refuses a damaged row
	}
	if catalog.IsRightsTable(t.ID) {
		return unknownInRights(t, row)
	}
	place, ok := t.Schema().Column("definition")
	switch {
	case !ok:
		return nil
	case t.ID == catalog.SystemObjects:
		return unknownField(row.Column(place), new(catalog.Object))
	case t.ID == catalog.SystemAddedGroups:
		return unknownField(row.Column(place), new(catalog.AddedGroup))
	case t.ID == catalog.SystemTypes:
		return unknownField(row.Column(place), new(datum.Enum))
	case t.ID == catalog.SystemSequences:
		return unknownField(row.Column(place), new(catalog.Sequence))
	case t.ID == catalog.SystemViews:
		return unknownField(row.Column(place), new(catalog.StoredView))
	}
	defined := new(catalog.Table)
	if err := unknownField(row.Column(place), defined); err != nil {
		return err
	}
	return unknownPart(defined)
}

func unknownInRights(t *catalog.Table, row row.Row) error {
	named := func(name string) datum.Value {
		place, _ := t.Schema().Column(name)
		return row.Column(place)
	}
	switch t.ID {
	case catalog.SystemRoles:
		return unknownField(named("limits"), new(rights.RoleLimits))
	case catalog.SystemTokens:
		return unknownField(named("scope"), new(rights.TokenScope))
	case catalog.SystemGrants:
		return unknownPrivilege(named("privileges"))
	case catalog.SystemPolicies:
		return unknownPrivilege(named("command"))
	default:
		return nil
	}
}

func unknownPrivilege(v datum.Value) error {
	if v.IsNull() || v.Str() == "" {
		return nil
	}
	_, err := identity.ParseAccess(v.Str())
	return err
}

// unknownField decodes a JSON value, and returns an error only for a field that into lacks. Apply
// rejects JSON that is invalid in other ways.
func unknownField(v datum.Value, into any) error {
	if v.Kind() != datum.JSON {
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
func unknownPart(t *catalog.Table) error {
	if !slices.Contains([]catalog.TableKind{"", catalog.Shared, catalog.User, catalog.Stream, catalog.Events}, t.Kind) {
		return fmt.Errorf("unknown table type %q", t.Kind)
	}
	if !slices.Contains([]catalog.RowSecurity{"", catalog.RowSecurityEnabled, catalog.RowSecurityDisabled}, t.RowSecurity) {
		return fmt.Errorf("unknown row security %q", t.RowSecurity)
	}
	if len(t.Versions) == 0 || slices.Contains(t.Versions, nil) {
		return nil
	}
	for i, s := range t.Versions {
		if err := checkConversion(t.Versions[:i+1]); errors.Is(err, datum.ErrUnknown) || problem.Is(errors.Unwrap(err), problem.UnknownFunction) {
			return fmt.Errorf("conversion: %w", err)
		}
		for _, c := range s.Columns {
			if !c.Type.IsKnown() {
				return fmt.Errorf("column %q has an unknown type", c.Name)
			}
			if d := c.Default; d != nil && d.Func != "" && d.Func != row.NextValue && d.Func != row.Expression && builtin.DefaultKinds(d.Func) == nil {
				return fmt.Errorf("unknown default function %s()", d.Func)
			}
		}
	}
	for _, place := range catalog.GeneratedColumns(t.Schema()) {
		if _, err := catalog.CompileGenerated(t.Schema(), place); errors.Is(err, datum.ErrUnknown) || problem.Is(err, problem.UnknownFunction) {
			return fmt.Errorf("generated column: %w", err)
		}
	}
	stored := slices.Clone(t.Checks)
	for _, k := range t.Keys {
		stored = append(stored, k.Expressions()...)
	}
	for _, c := range stored {
		n, err := c.Node()
		if err == nil && !expr.SurelyKnown(n) {
			_, err = expr.CompileFilterWithin(unlimited, n, t.Schema().Fields())
		}
		if errors.Is(err, datum.ErrUnknown) || problem.Is(err, problem.UnknownFunction) {
			return fmt.Errorf("constraint %q: %w", c.Name, err)
		}
	}
	return nil
}
