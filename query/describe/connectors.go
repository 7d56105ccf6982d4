package describe

import (
	"encoding/json"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/query/duck"
)

// connectorTables returns the system tables about connectors, which have rows only for administrators.
func (s *System) connectorTables() []*duck.Computed {
	text, number := datum.Text, datum.BigInt
	return []*duck.Computed{
		{Namespace: "system", Name: "connectors", Live: true, Private: true, RowsFor: s.fromState(connectors), Columns: fields(
			"kind", text, "name", text, "address", text, "state", text, "detail", text, "error", text, "hint", text,
			"lag", number, "lag_seconds", datum.Double, "changes", number, "node", number, "slot", text, "options", datum.JSON, "source_position", text)},
		{Namespace: "system", Name: "connector_tables", Live: true, Private: true, RowsFor: s.fromState(connectedTables), Columns: fields(
			"kind", text, "connector", text, "namespace", text, "name", text, "source", text, "state", text, "detail", text, "error", text, "hint", text)},
	}
}

func connectors(_ *catalog.Catalog, v *materializer.View, caller identity.Caller) (rows [][]datum.Value, _ error) {
	all, err := connectordef.All(v)
	if err != nil || !caller.Admin {
		return nil, err
	}
	for _, c := range all {
		s, err := c.Status(v)
		if err != nil {
			return nil, err
		}
		var lag, seconds, node datum.Value
		if s.State == connectordef.Running && s.Measured {
			lag, seconds = bigint(s.Lag), datum.FloatOf(datum.Double, s.LagSeconds)
		}
		if s.Node != 0 {
			node = bigint(int64(s.Node))
		}
		complete, err := c.CompletePosition(v)
		if err != nil {
			return nil, err
		}
		options, _ := json.Marshal(c.Options) // a map of texts
		rows = append(rows, append(textsOf(string(c.Kind), c.Name, c.Address, string(s.State)),
			nonEmpty(s.Detail), nonEmpty(s.Error), nonEmpty(s.Hint), lag, seconds, bigint(s.Changes), node, nonEmpty(c.Slot), datum.JSONOf(string(options)), nonEmpty(complete)))
	}
	return rows, nil
}

func connectedTables(_ *catalog.Catalog, v *materializer.View, caller identity.Caller) (rows [][]datum.Value, _ error) {
	all, err := connectordef.All(v)
	if err != nil || !caller.Admin {
		return nil, err
	}
	followed, err := connectordef.FollowedTables(v)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		s, err := c.Status(v)
		if err != nil {
			return nil, err
		}
		for _, u := range c.Uses {
			namespace, name, _ := v.Catalog().Used(u)
			row := textsOf(string(c.Kind), c.Name, namespace, name)
			if t := followed[u.Table]; t != nil && c.Kind == catalog.SubscriptionObject {
				rows = append(rows, append(row, standingOf(t, s.State)...))
			} else {
				rows = append(rows, append(row, datum.Value{}, datum.TextOf(string(s.State)), datum.Value{}, datum.Value{}, datum.Value{}))
			}
		}
	}
	return rows, nil
}

// standingOf returns the source, the state, the detail, the error and the hint of a table of a subscription.
func standingOf(t *connectordef.FollowedTable, state connectordef.State) []datum.Value {
	var fault connectordef.Fault
	switch works := state == connectordef.Copying || state == connectordef.Degraded || state == connectordef.Running; {
	case t.Fault != nil:
		state, fault = connectordef.Stopped, *t.Fault
	case works && t.Copied == 0:
		state = connectordef.Copying
	case works:
		state = connectordef.Running
	}
	return append(textsOf(t.Schema+"."+t.Name, string(state)), nonEmpty(t.Stale), nonEmpty(fault.Message), nonEmpty(fault.Hint))
}
