package describe

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
)

// Tables returns the tables of the schemas system and information_schema whose rows are computed:
// from the catalog, the configuration or the log, or from a table of the server that is not for
// everybody. Shows decides which rows an ordinary user sees; without it the table is for those who
// watch over the server.
func (s *System) Tables() []*duck.Computed {
	text, integers, number, truth, instant := datum.Text, datum.Integer, datum.BigInt, datum.Bool, datum.TimestampTZ
	return append(slices.Concat(s.storedTables(), s.derivedTables(), s.flowTables(), s.lockTables(), s.statementTables(), s.objectTables(), s.connectorTables(),
		sequenceTables(), constraintTables()),
		&duck.Computed{Namespace: "system", Name: "columns", Rows: systemColumns, Shows: aboutTable(0, 1), Columns: fields(
			"namespace", text, "table", text, "name", text, "position", integers, "type", text, "not_null", truth, "default", text,
			"key_position", integers, "hidden", truth)},
		&duck.Computed{Namespace: "system", Name: "indexes", Rows: systemIndexes, Shows: aboutTable(0, 1), Columns: fields(
			"namespace", text, "table", text, "name", text, "columns", text, "state", text, "created", instant)},
		&duck.Computed{Namespace: "system", Name: "settings", Rows: s.settings, Columns: fields(
			"name", text, "value", text, "default", text, "description", text)},
		&duck.Computed{Namespace: "system", Name: "storages", Live: true, Rows: s.storages, Columns: fields(
			"name", text, "kind", text, "place", text, "bytes", number, "free_bytes", number, "endpoint", text, "error", text)},
		&duck.Computed{Namespace: "system", Name: "slowdowns", Live: true, Rows: s.slowdowns, Columns: fields(
			"resource", text, "subject", text, "reason", text, "waiting", number, "delay_ms", number, "refused", number, "user", text)},
		&duck.Computed{Namespace: "system", Name: "sessions", Live: true, Rows: s.clientSessions, Shows: ofUser(1), Columns: fields(
			"id", number, "user", text, "since", instant, "statements", number, "last_used", instant)},
		&duck.Computed{Namespace: "system", Name: "subscriptions", Live: true, Rows: s.subscriptions, Shows: ofUser(2), Columns: fields(
			"id", text, "table", text, "owner", text, "named", truth, "connected", truth, "position", text, "behind", number)},
		&duck.Computed{Namespace: "system", Name: "users", Rows: users, Shows: aboutUser(0), Columns: fields("name", text, "admin", truth)},
		&duck.Computed{Namespace: "system", Name: "segments", Live: true, Rows: s.segments, Columns: fields(
			"namespace", text, "table", text, "partition", integers, "base_offset", number, "end_offset", number, "bytes", number, "sealed", truth,
			"batches", truth)},
		&duck.Computed{Namespace: "system", Name: "raft_groups", Live: true, Rows: s.raftGroups, Columns: fields(
			"group_id", integers, "leader", number, "term", number, "applied_index", number)},
		&duck.Computed{Namespace: "system", Name: "raft_replicas", Live: true, Rows: s.raftReplicas, Columns: fields(
			"group_id", integers, "node", number, "state", text, "read_replica", truth, "serves", truth)},
		&duck.Computed{Namespace: "system", Name: "table_groups", Rows: tableGroups, Shows: aboutTable(0, 1), Columns: fields(
			"namespace", text, "table", text, "group_id", integers)},
		&duck.Computed{Namespace: "system", Name: "caches", Live: true, Rows: s.caches, Columns: cacheFields()},
		&duck.Computed{Namespace: "information_schema", Name: "schemata", Rows: schemata, Shows: aboutSchema(1), Columns: fields(
			"catalog_name", text, "schema_name", text)},
		&duck.Computed{Namespace: "information_schema", Name: "tables", Rows: schemaTables, Shows: aboutTable(1, 2), Columns: fields(
			"table_catalog", text, "table_schema", text, "table_name", text, "table_type", text)},
		&duck.Computed{Namespace: "information_schema", Name: "views", Rows: schemaViews, Shows: ofOwner(1, 2), Columns: fields(
			"table_catalog", text, "table_schema", text, "table_name", text, "view_definition", text, "check_option", text, "is_updatable", text)},
		&duck.Computed{Namespace: "information_schema", Name: "columns", Rows: schemaColumns, Shows: showsColumn, Columns: fields(
			"table_catalog", text, "table_schema", text, "table_name", text, "column_name", text, "ordinal_position", integers,
			"column_default", text, "is_nullable", text, "data_type", text,
			"is_identity", text, "identity_generation", text, "is_generated", text, "generation_expression", text)},
		&duck.Computed{Namespace: "information_schema", Name: "column_privileges", Rows: columnPrivileges, Shows: showsColumnPrivilege, Columns: fields(
			"grantor", text, "grantee", text, "table_catalog", text, "table_schema", text, "table_name", text, "column_name", text,
			"privilege_type", text, "is_grantable", text)},
	)
}

func systemColumns(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		s := t.Schema()
		for i, col := range s.Columns {
			key := datum.Value{}
			if at := slices.Index(s.Key, i); at >= 0 {
				key = integer(at + 1)
			}
			rows = append(rows, []datum.Value{
				datum.TextOf(t.Namespace), datum.TextOf(t.Name), datum.TextOf(col.Name), integer(i + 1), datum.TextOf(col.Type.WithoutDomain().Declared()),
				datum.BoolOf(t.IsNotNull(i)), currentDefault(c, col), key, datum.BoolOf(col.Hidden),
			})
		}
	}
	return rows
}

func systemIndexes(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		rows = append(rows, uniqueIndexes(t)...)
		for _, ix := range t.ListedIndexes() {
			rows = append(rows, append(textsOf(t.Namespace, t.Name, ix.Name, indexedColumns(t, ix), indexState(ix)), datum.IntOf(datum.TimestampTZ, ix.Created)))
		}
	}
	return rows
}

// segments lists the segments of the log on this node. A partition whose files cannot be read is
// left out. The batches of a topic have segments of their own, by Kafka partition and offset.
func (s *System) segments(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		for _, at := range t.LogPartitions() {
			if !c.Served().Has(c.GroupOf(at)) {
				continue
			}
			p := int(at.ID % log.FirstBatches)
			infos, err := s.Log.Segments(at)
			if err != nil {
				s.Logger.Warn("segments cannot be listed", "table", t.QualifiedName(), "partition", p, "error", err)
			}
			for _, segment := range infos {
				rows = append(rows, []datum.Value{
					datum.TextOf(t.Namespace), datum.TextOf(t.Name), integer(p), bigint(int64(segment.Base)), bigint(int64(segment.End)),
					bigint(segment.Bytes), datum.BoolOf(segment.Sealed), datum.BoolOf(at.ID >= log.FirstBatches),
				})
			}
		}
	}
	return rows
}

// tableGroups lists the Raft group of each table of users.
func tableGroups(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		if t.Namespace != catalog.SystemNamespace {
			rows = append(rows, []datum.Value{datum.TextOf(t.Namespace), datum.TextOf(t.Name), integer(int(c.GroupOf(log.Partition{Table: t.ID})))})
		}
	}
	return rows
}

// raftGroups lists the Raft groups as this node knows them: the node that leads each, NULL while
// there is none, and how far it is applied here, NULL if it is not served here.
func (s *System) raftGroups(*catalog.Catalog) (rows [][]datum.Value) {
	at := s.Log.Position()
	for i, l := range s.Log.Leaders() {
		leader := datum.Value{}
		if l.Node() != 0 {
			leader = bigint(int64(l.Node()))
		}
		applied := datum.Value{}
		if g := log.GroupID(i + 1); s.Log.Placement().Served().Has(g) {
			applied = bigint(int64(at.Part(g).Index))
		}
		rows = append(rows, []datum.Value{integer(i + 1), leader, bigint(int64(l.Term)), applied})
	}
	return rows
}
