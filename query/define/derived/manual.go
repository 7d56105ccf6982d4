package derived

import (
	"context"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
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

// checkSettings refuses a refresh whose rows would differ from those that the settings of the session
// select, because a refresh runs outside the session.
func (s *Definer) checkSettings(c *catalog.Catalog, owner string, sources []*catalog.Table) error {
	reader := authorize.PolicySubject(c, &catalog.StoredView{Owner: owner})
	if name := policy.SettingRead(c, reader, sources, s.Caller.Login.Settings.Values()); name != "" {
		return problem.New(problem.Unsupported, "a materialized view is refreshed without the setting %q, which a row policy of its sources reads", name).
			WithHint("give the view an owner with BYPASSRLS, or use CREATE TABLE ... AS")
	}
	return nil
}
