package describe

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
)

// flowTables returns the system tables that show where changes flow, and how many.
func (s *System) flowTables() []*duck.Computed {
	text := datum.Text
	return []*duck.Computed{
		{Namespace: "system", Name: "dependencies", Rows: dependencies, Shows: showsQuery, Columns: fields(
			"namespace", text, "name", text, "type", text, "source_namespace", text, "source_name", text)},
		s.gathered(&duck.Computed{Namespace: "system", Name: "table_activity", Live: true, Shows: showsActivity, Columns: fields(
			"namespace", text, "name", text, "type", text, "changes", datum.BigInt)}, s.activity),
	}
}

func dependencies(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, v := range c.StoredViews() {
		for _, u := range v.Uses {
			rows = append(rows, textsOf(v.Namespace, v.Name, "view", u.Namespace, u.Name))
		}
	}
	for _, t := range c.DerivedTables() {
		for _, u := range t.Derived.Generations()[0].Uses {
			rows = append(rows, textsOf(t.Namespace, t.Name, t.Noun(), u.Namespace, u.Name))
		}
	}
	return rows
}

// showsQuery shows a row, which begins with the name of a view or derived table, to those who may
// read its query.
func showsQuery(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
	if c.StoredView(row[0].Str(), row[1].Str()) != nil {
		return ofOwner(0, 1)(c, caller, row)
	}
	return ofTableOwner(c, caller, row)
}

func (s *System) activity(c *catalog.Catalog, groups log.GroupSet) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		kind := string(t.Kind)
		switch {
		case t.Namespace == catalog.SystemNamespace, t.Topic != nil && t.Topic.Staging, !isIn(c, t.ID, groups):
			continue
		case t.Topic != nil:
			kind = "topic"
		case t.Derived != nil:
			kind = t.Noun()
		}
		var changes log.Offset
		for p := range t.Partitions {
			changes += max(s.Log.End(log.Partition{Table: t.ID, ID: log.PartitionID(p)}), t.FirstOffset) - t.FirstOffset
		}
		rows = append(rows, append(textsOf(t.Namespace, t.Name, kind), bigint(int64(changes))))
	}
	return rows
}

// showsActivity shows the row of every visible table. It clears the count unless the caller may run
// SHOW STATS, because the count includes changes of hidden rows.
func showsActivity(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
	if t, err := authorize.For(c, caller).TableFor(identity.Select, row[0].Str(), row[1].Str()); err != nil || !authorize.For(c, caller).ShowsAllRows(t) {
		row[3] = datum.Value{}
	}
	return authorize.For(c, caller).SeesName(row[0].Str(), row[1].Str())
}
