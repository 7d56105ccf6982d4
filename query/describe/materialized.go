package describe

import (
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/duck"
)

// derivedTables returns the system tables about materialized views and queues.
func (s *System) derivedTables() []*duck.Computed {
	text, number := datum.Text, datum.BigInt
	return []*duck.Computed{
		s.gathered(&duck.Computed{Namespace: "system", Name: "materialized_views", Live: true, Private: true, Shows: ofTableOwner, Columns: fields(
			"namespace", text, "name", text, "type", text, "state", text, "position", text, "lag_seconds", datum.Double, "pending", number,
			"backfilled", number, "rows", number, "state_entries", number, "errors", number, "message", text, "query", text,
			"watermark", datum.TimestampTZ, "late_events", number)}, s.reportRows(s.statusRows)),
		s.gathered(&duck.Computed{Namespace: "system", Name: "view_errors", Live: true, Private: true, Shows: ofTableOwner, Columns: fields(
			"namespace", text, "name", text, "source", text, "source_row", text, "input", text, "error", text, "since", datum.TimestampTZ)}, s.reportRows(errorRows)),
	}
}

// ofTableOwner shows a row, which begins with the name of a table, to its owner. The owner of its
// schema must be able to read the sources, because errors quote their rows.
func ofTableOwner(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
	t, err := authorize.For(c, caller).TableFor(identity.Select, row[0].Str(), row[1].Str())
	if err != nil || authorize.For(c, caller).RequireOwner(t.Object()) != nil || !authorize.For(c, caller).ShowsAllRows(t) || !authorize.For(c, caller).ReadsSources(t) {
		return false
	}
	return caller.Admin || caller.Name == c.OwnerOf(t.Object()) && !caller.Login.Foreign && caller.Login.Scope == nil ||
		!slices.ContainsFunc(t.Derived.Generations(), func(g *catalog.Generation) bool { return g.Refresh > 0 })
}

func (s *System) reportRows(of func(*materializer.View, *materializer.ViewReport) ([][]datum.Value, error)) groupRows {
	return func(c *catalog.Catalog, groups log.GroupSet) (all [][]datum.Value) {
		var reports []materializer.ViewReport
		v, err := s.Materializer.View()
		if err == nil {
			defer v.Close()
			reports, err = v.ViewReports()
		}
		reports = slices.DeleteFunc(reports, func(r materializer.ViewReport) bool { return !isIn(c, r.Table.ID, groups) })
		for i := 0; err == nil && i < len(reports); i++ {
			var rows [][]datum.Value
			rows, err = of(v, &reports[i])
			all = append(all, rows...)
		}
		if err != nil {
			s.Logger.Error("the status of materialized views cannot be read", "error", err)
		}
		return all
	}
}

func (s *System) statusRows(_ *materializer.View, r *materializer.ViewReport) ([][]datum.Value, error) {
	kind := "incremental"
	if r.Table.IsQueue() {
		kind = "queue"
	} else if r.Generation.Refresh > 0 {
		kind = "refresh"
	}
	var position, watermark datum.Value
	if at, ok := r.Watermark.Time(); ok {
		watermark = datum.IntOf(datum.TimestampTZ, at)
	}
	if !r.Position.IsZero() {
		position = datum.TextOf(r.Position.String())
	}
	return [][]datum.Value{append(textsOf(r.Table.Namespace, r.Table.Name, kind, r.Condition),
		position, datum.FloatOf(datum.Double, r.Lag(clock.Micros(s.Clock))), bigint(r.Pending),
		bigint(r.Scanned), bigint(r.Rows), bigint(r.State), bigint(r.Errors), nonEmpty(r.Message), datum.TextOf(r.Generation.Query),
		watermark, bigint(r.Watermark.Late))}, nil
}

func errorRows(v *materializer.View, r *materializer.ViewReport) (rows [][]datum.Value, _ error) {
	if r.Generation != r.Table.Derived.Generations()[0] {
		return nil, nil
	}
	inputs := matview.Inputs(v.Catalog(), r.Table, r.Generation)
	all, err := v.ViewErrors(r.Table, r.Generation)
	for _, e := range all {
		var source, where datum.Value
		if e.Source >= 0 && inputs[e.Source].Table != nil {
			source, where = datum.TextOf(inputs[e.Source].Table.QualifiedName()), datum.TextOf(inputs[e.Source].Describe(e.ID))
		}
		rows = append(rows, append(textsOf(r.Table.Namespace, r.Table.Name),
			source, where, datum.TextOf(e.Values), datum.TextOf(e.Message), datum.IntOf(datum.TimestampTZ, e.Time)))
	}
	return rows, err
}

// withoutDerivation removes the query and the salt from a definition that any reader may see.
func withoutDerivation(definition datum.Value) (datum.Value, error) {
	var t catalog.Table
	if err := json.Unmarshal([]byte(definition.Str()), &t); err != nil || t.Derived == nil {
		return definition, err
	}
	t.Derived = &catalog.Derivation{Queue: t.Derived.Queue}
	raw, err := json.Marshal(&t)
	return datum.JSONOf(string(raw)), err
}
