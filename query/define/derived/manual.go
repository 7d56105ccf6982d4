package derived

import (
	"context"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
)

// manual is the value of the option refresh for catalog.ManualRefresh.
const manual = "manual"

// fallsBack reports whether a view that was refused with err behaves as in PostgreSQL instead. A statement
// with any of Kalam's additions expects an incremental view.
func (d *derivation) fallsBack(err error) bool {
	standard := d.Translated && !d.Queue && !d.Replace && len(d.Table.Options) == 0 && d.Table.Key == nil
	return standard && d.needsRefresh && problem.As(err) != nil && d.Writer.Has(feature.Routines)
}

// withManualRefresh defines the view again, so that only REFRESH changes it.
func (d *derivation) withManualRefresh(ctx context.Context, cause *problem.Error) (*derivation, error) {
	next := &derivation{Definer: d.Definer, CreateDerived: d.CreateDerived, catalog: d.catalog}
	next.Table.Options = []parse.Option{{Name: "refresh", Value: manual}}
	next.warnings = []string{d.table.QualifiedName() + " changes only with REFRESH MATERIALIZED VIEW: " + cause.Message}
	return next, next.define(ctx)
}
