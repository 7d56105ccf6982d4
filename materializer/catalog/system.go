package catalog

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// SystemNamespace contains the tables that hold Kalam's own state. DefaultNamespace is the schema
// of unqualified names. Both always exist.
const (
	SystemNamespace  = "system"
	DefaultNamespace = "default"
)

// FirstUserTable is the lowest ID of a table that is created by a user.
const FirstUserTable log.TableID = 1000

// The system tables. Their schemas are compiled in (see systemDefinitions). The catalog is built from
// those that IsCatalogTable selects. System tables belong to the first Raft group, except for those
// that apply needs together with a table's rows, which have a partition in each group (see
// groupPartitionOf).
const (
	SystemNamespaces     log.TableID = 1
	SystemTables         log.TableID = 2
	SystemSchemaHistory  log.TableID = 3
	SystemJobs           log.TableID = 4
	SystemLiveQueries    log.TableID = 5
	SystemConsumerGroups log.TableID = 6
	SystemDataFiles      log.TableID = 7
	// SystemFlushed records the offset up to which each partition's changes are in Parquet files.
	SystemFlushed log.TableID = 8
	// SystemSuperseded holds bitmaps of the flushed offsets that later flushed changes have
	// replaced or deleted: bit offset&(1<<20-1) of chunk offset>>20.
	SystemSuperseded log.TableID = 9
	// SystemLogStarts records the log start offset of each partition that retention has trimmed;
	// see package logstart.
	SystemLogStarts log.TableID = 10
	// SystemNodes holds the addresses of the cluster's nodes.
	SystemNodes log.TableID = 11
	// SystemCluster holds named cluster-wide properties.
	SystemCluster log.TableID = 12
	// SystemViews holds the definitions of views: see StoredView.
	SystemViews log.TableID = 13
	// The following tables hold roles and privileges; see package rights.
	SystemRoles       log.TableID = 14
	SystemRoleMembers log.TableID = 15
	SystemGrants      log.TableID = 16
	SystemPolicies    log.TableID = 17
	SystemTokens      log.TableID = 18
	// SystemCredentials holds the hashes of passwords and tokens, and the keys that sign tokens. No
	// user can read it, see isPrivate.
	SystemCredentials log.TableID = 19
	// SystemAuditLog records changes to privileges, definitions and nodes with the user who made
	// them, and failed sign-ins.
	SystemAuditLog log.TableID = 20
	// The following tables hold the schema registry: the registered schemas, the versions of each
	// subject, and the compatibility settings.
	SystemSchemas        log.TableID = 21
	SystemSchemaVersions log.TableID = 22
	SystemSchemaSettings log.TableID = 23
	// SystemPendingOffsets holds the offsets that Kafka clients have committed in open
	// transactions. They move to SystemConsumerGroups when the transaction commits.
	SystemPendingOffsets log.TableID = 24
	// SystemTransactions has a row for each transactional ID of a Kafka producer.
	SystemTransactions log.TableID = 25
	// SystemGroupMembers holds the members of consumer groups, so that another coordinator can take
	// over.
	SystemGroupMembers log.TableID = 26
	// SystemACLs controls access to Kafka's consumer groups and transactional IDs; see rights.ACL.
	SystemACLs log.TableID = 27
	// SystemRemoved holds bitmaps, in the form of SystemSuperseded, of the changes that have left the
	// history of their table. SystemHistoryStarts records from where that history is complete.
	SystemRemoved       log.TableID = 28
	SystemHistoryStarts log.TableID = 29
	// SystemLakeSnapshots holds the snapshots that Iceberg readers use; see manifest.Snapshot.
	SystemLakeSnapshots log.TableID = 31
	// SystemDefinitions holds the copies of table definitions that Raft groups other than the first
	// use during apply; see materializer/copies.go. A cluster with one group does not have it.
	SystemDefinitions log.TableID = 32
	// SystemPurges holds the progress of unfinished purges. It has offsets, but no values of rows.
	SystemPurges log.TableID = 33
	// SystemLogPositions holds the Raft indexes of the changes that purges have taken out of the log.
	SystemLogPositions log.TableID = 34
	// SystemNotifications has no rows. Its changes carry the notifications of NOTIFY.
	SystemNotifications log.TableID = 54
	// SystemSequences holds the definitions of sequences, and SystemSequenceCounters how far their
	// values are reserved.
	SystemSequences        log.TableID = 41
	SystemSequenceCounters log.TableID = 42

	// SystemTypes holds the enums. Each column has a copy of its enum, so apply needs only the
	// definition of the table. ALTER TYPE replaces all copies in one batch.
	SystemTypes log.TableID = 43

	// SystemDroppedTables holds the definitions of the tables that can be restored; see Drop.
	SystemDroppedTables log.TableID = 50

	// SystemObjects holds routines, triggers and similar definitions; see Object.
	SystemObjects log.TableID = 51
	// SystemRuns holds the recent runs of schedules.
	SystemRuns log.TableID = 52
	// SystemCallResults has no rows. Its changes carry the results with which repeated calls are answered.
	SystemCallResults log.TableID = 53
	// SystemAddedGroups holds the Raft groups that the cluster was not created with; see AddedGroup.
	SystemAddedGroups log.TableID = 55
	// SystemProgress holds the positions and the status of connectors; see package query/define/connectordef.
	SystemProgress log.TableID = 56
	// SystemMigrations holds the progress of a commit to the catalog and another Raft group; see package migration.
	SystemMigrations log.TableID = 60
)

// ClusterProperty is the row of system.cluster that holds the cluster's ID.
const ClusterProperty = "cluster_id"

// OriginProperty is the row of system.cluster that a restore writes. It holds the ID of the cluster
// in which the tables were created, from which the IDs of Kafka topics are derived.
const OriginProperty = "origin"

// CopyProperty is the row of system.cluster that holds the ID of the last cluster restored as a copy.
const CopyProperty = "copy"

// KeepsLog reports whether all changes of a table are retained, either in the log or in data files.
// This is true for user tables and the catalog's tables. The other system tables change constantly
// and are not flushed. Retention removes their old changes, and their rows exist only in the state.
func KeepsLog(t log.TableID) bool { return t >= FirstUserTable || IsCatalogTable(t) }

// isPerGroup reports whether a system table has a partition in each Raft group.
func isPerGroup(t log.TableID) bool {
	switch t {
	case SystemDataFiles, SystemFlushed, SystemSuperseded, SystemLogStarts, SystemRemoved, SystemHistoryStarts, SystemLakeSnapshots,
		SystemCluster, SystemDefinitions, SystemLogPositions, SystemNotifications, SystemCallResults, SystemProgress, SystemSequenceCounters,
		SystemMigrations:
		return true
	}
	return false
}

// groupPartitionOf returns the partition of a system table that holds the row with the given key.
// The key may be followed by the row's other values. A row about a table is stored in that table's
// Raft group.
func groupPartitionOf(t *Table, key []datum.Value) log.PartitionID {
	if t.Partitions == 1 {
		return 0
	}
	var about log.Partition
	switch t.ID {
	case SystemNotifications, SystemCallResults, SystemMigrations:
		return log.PartitionID(key[0].Int())
	case SystemSequenceCounters:
		c := Counter{ID: key[0].Str()}
		return log.PartitionID(c.Group()-1) % log.PartitionID(t.Partitions)
	case SystemCluster:
		return partitionOfProperty(key[0].Str()) % log.PartitionID(t.Partitions) // a query can name any group
	case SystemFlushed, SystemSuperseded, SystemLogStarts, SystemRemoved, SystemHistoryStarts, SystemLogPositions:
		about.ID = log.PartitionID(key[1].Int())
	default:
	}
	about.Table = log.TableID(key[0].Int())
	return log.PartitionID(log.GroupOf(about, t.initialGroups)-1) % log.PartitionID(t.Partitions)
}

// systemDefinitions returns all system tables, each with one partition.
func systemDefinitions() []*Table {
	text, bigint := datum.Type{Kind: datum.Text}, datum.Type{Kind: datum.BigInt}
	integer, instant := datum.Type{Kind: datum.Integer}, datum.Type{Kind: datum.TimestampTZ}
	blob, jsn := datum.Type{Kind: datum.Blob}, datum.Type{Kind: datum.JSON}
	double, boolean := datum.Type{Kind: datum.Double}, datum.Type{Kind: datum.Bool}
	return []*Table{
		systemTable(SystemNamespaces, "namespaces", 1, col("name", text), col("created", instant)),
		systemTable(SystemTables, "tables", 2, col("namespace", text), col("name", text), col("id", bigint), col("kind", text),
			col("partitions", integer), col("definition", jsn), col("created", instant)),
		systemTable(SystemSchemaHistory, "schema_history", 2, col("table_id", bigint), col("version", integer),
			col("columns", jsn), col("created", instant)),
		systemTable(SystemJobs, "jobs", 1, col("id", text), col("kind", text), col("namespace", text), col("table", text),
			col("state", text), col("progress", double), col("rows", bigint), col("location", text), col("error", text),
			col("created", instant), col("started", instant), col("finished", instant), col("node", bigint)),
		systemTable(SystemLiveQueries, "live_queries", 1, col("id", text), col("sql", text), col("options", jsn), col("owner", text),
			col("position", text), col("created", instant), col("delivered", bigint)),
		systemTable(SystemConsumerGroups, "consumer_groups", 3, col("group_id", text), col("topic", text), col("partition", integer),
			col("committed_offset", bigint), col("leader_epoch", integer), col("metadata", text), col("updated", instant)),
		systemTable(SystemDataFiles, "data_files", 2, col("table_id", bigint), col("path", text), col("shard", text),
			col("strategy", text), col("flush", bigint), col("schema_version", integer), col("rows", bigint), col("bytes", bigint),
			col("checksum", blob), col("offsets", jsn), col("created", instant)),
		systemTable(SystemFlushed, "flushed", 2, col("table_id", bigint), col("partition", integer), col("end_offset", bigint),
			col("flush", bigint)),
		systemTable(SystemSuperseded, "superseded", 3, col("table_id", bigint), col("partition", integer), col("chunk", bigint),
			col("bitmap", blob)),
		systemTable(SystemLogStarts, "log_starts", 2, col("table_id", bigint), col("partition", integer), col("start_offset", bigint),
			col("raft_index", bigint), col("expired_offset", bigint), col("updated", instant)),
		systemTable(SystemNodes, "nodes", 1, col("node_id", bigint), col("replica_id", bigint), col("state", text), col("target", text),
			col("raft", text), col("http", text), col("kafka", text), col("version", text), col("started", instant)),
		systemTable(SystemCluster, "cluster", 1, col("name", text), col("value", text)),
		systemTable(SystemViews, "views", 2, col("namespace", text), col("name", text), col("query", text), col("definition", jsn),
			col("owner", text), col("created", instant)),
		systemTable(SystemRoles, "roles", 1, col("name", text), col("can_login", boolean), col("superuser", boolean),
			col("bypass_rls", boolean), col("valid_until", instant), col("limits", jsn), col("created", instant)),
		systemTable(SystemRoleMembers, "role_members", 2, col("role", text), col("member", text), col("granted_by", text), col("created", instant)),
		systemTable(SystemGrants, "grants", 4, col("role", text), col("namespace", text), col("table_id", bigint), col("view", text),
			col("privileges", text), col("granted_by", text), col("created", instant)),
		systemTable(SystemPolicies, "policies", 2, col("table_id", bigint), col("name", text), col("restrictive", boolean), col("command", text),
			col("roles", jsn), col("using", text), col("check", text), col("namespace", text), col("created", instant)),
		systemTable(SystemTokens, "tokens", 1, col("id", text), col("owner", text), col("comment", text), col("scope", jsn),
			col("created", instant), col("expires", instant)),
		systemTable(SystemCredentials, "credentials", 2, col("kind", text), col("name", text), col("secret", text)),
		systemTable(SystemAuditLog, "audit_log", 1, col("id", text), col("at", instant), col("user", text), col("address", text),
			col("action", text), col("object", text), col("outcome", text), col("detail", text), col("node", bigint)),
		systemTable(SystemSchemas, "schemas", 1, col("id", integer), col("type", text), col("schema", text), col("imports", jsn),
			col("contract", jsn), col("digest", blob), col("created", instant)),
		systemTable(SystemSchemaVersions, "schema_versions", 2, col("subject", text), col("version", integer), col("schema_id", integer),
			col("table_id", bigint), col("table_version", integer), col("deleted", boolean), col("created", instant)),
		withColumn(systemTable(SystemSchemaSettings, "schema_settings", 1, col("subject", text), col("compatibility", text), col("mode", text),
			col("updated", instant)), col("normalize", boolean)),
		systemTable(SystemPendingOffsets, "pending_offsets", 4, col("group_id", text), col("producer_id", bigint), col("topic", text),
			col("partition", integer), col("producer_epoch", integer), col("committed_offset", bigint), col("leader_epoch", integer),
			col("metadata", text), col("updated", instant)),
		systemTable(SystemTransactions, "transactions", 1, col("id", text), col("producer_id", bigint), col("producer_epoch", integer),
			col("state", text), col("owner", text), col("timeout_ms", bigint), col("begun", instant), col("written", jsn),
			col("updated", instant)),
		systemTable(SystemGroupMembers, "group_members", 2, col("group_id", text), col("member_id", text), col("member", jsn), col("updated", instant)),
		systemTable(SystemACLs, "acls", 5, col("resource", text), col("name", text), col("pattern", text), col("role", text),
			col("operation", text), col("granted_by", text), col("created", instant)),
		systemTable(SystemRemoved, "removed", 3, col("table_id", bigint), col("partition", integer), col("chunk", bigint), col("bitmap", blob)),
		systemTable(SystemHistoryStarts, "history_starts", 2, col("table_id", bigint), col("partition", integer), col("start_offset", bigint),
			col("start_time", instant)),
		systemTable(SystemLakeSnapshots, "lake_snapshots", 2, col("table_id", bigint), col("snapshot_id", bigint), col("position", text),
			col("flush", bigint), col("schema_version", integer), col("rows", bigint), col("created", instant), col("expires", instant),
			col("end_offsets", jsn), col("files", jsn)),
		systemTable(SystemDefinitions, "definitions", 1, col("table_id", bigint), col("defined", bigint), col("definition", jsn)),
		systemTable(SystemPurges, "purges", 1, col("job", text), col("table_id", bigint), col("step", text), col("plan", blob)),
		systemTable(SystemLogPositions, "log_positions", 3, col("table_id", bigint), col("partition", integer), col("end_offset", bigint),
			col("entries", blob)),
		systemTable(SystemSequences, "sequences", 2, col("namespace", text), col("name", text), col("definition", jsn)),
		systemTable(SystemSequenceCounters, "sequence_counters", 1, col("id", text), col("reserved", bigint), col("is_called", boolean),
			col("updated", instant)),
		systemTable(SystemTypes, "types", 2, col("namespace", text), col("name", text), col("labels", datum.Type{Kind: datum.List, Elem: &text}),
			col("definition", jsn)),
		systemTable(SystemDroppedTables, "dropped_tables", 1, col("table_id", bigint), col("definition", jsn)),
		systemTable(SystemObjects, "stored_objects", 1, col("id", bigint), col("definition", jsn)),
		systemTable(SystemAddedGroups, "added_groups", 1, col("id", integer), col("definition", jsn)),
		systemTable(SystemRuns, "stored_runs", 2, col("job", bigint), col("number", bigint), col("run", jsn)),
		systemTable(SystemProgress, "stored_progress", 3, col("table_id", bigint), col("connector", bigint), col("item", text), col("turn", bigint),
			col("value", text)),
		systemTable(SystemMigrations, "stored_migrations", 1, col("partition", integer), col("id", text), col("committed", boolean),
			col("group_id", integer), col("node", bigint), col("previous", text), col("changes", blob)),
		systemTable(SystemCallResults, "call_results", 1, col("partition", integer), col("result", blob)),
		systemTable(SystemNotifications, "notifications", 1, col("partition", integer), col("follows", datum.Type{Kind: datum.List, Elem: &bigint}),
			col("process", bigint), col("messages", blob)),
	}
}

// isPrivate reports whether a table is inaccessible by name, in SQL and in every other interface.
func isPrivate(t log.TableID) bool {
	switch t {
	case SystemCredentials, SystemDroppedTables, SystemObjects, SystemRuns, SystemCallResults, SystemNotifications, SystemAddedGroups, SystemProgress,
		SystemMigrations:
		return true
	}
	return false
}

func col(name string, t datum.Type) row.Column { return row.Column{Name: name, Type: t} }

// systemTable returns a definition whose primary key consists of the first key columns.
func systemTable(id log.TableID, name string, key int, columns ...row.Column) *Table {
	s := &row.Schema{Version: 1, Columns: columns}
	for i := range columns {
		columns[i].ID = uint32(i + 1)
		if i < key {
			s.Key = append(s.Key, i)
			columns[i].NotNull = true
		}
	}
	t := &Table{ID: id, Namespace: SystemNamespace, Name: name, Kind: Shared, Partitions: 1, Versions: []*row.Schema{s}}
	t.Prepare()
	return t
}

// withColumn adds a nullable column to a system table as a new version of its schema. The rows and
// log entries of earlier releases keep the version that they were written with.
func withColumn(t *Table, c row.Column) *Table {
	s := *t.Schema()
	s.Version++
	c.ID = uint32(len(s.Columns) + 1)
	s.Columns = append(slices.Clip(s.Columns), c)
	t.Versions = append(t.Versions, &s)
	t.Prepare()
	return t
}

// RestoredProperty is the prefix of the rows of system.cluster that record restores. It is followed
// by the position at which the log continues. The value is the position at which the backup ends.
const RestoredProperty = "restored/"

// partitionOfProperty returns the partition of system.cluster that holds a row. A restore is
// recorded in the group that was restored, and a fence in the group that it belongs to.
func partitionOfProperty(name string) log.PartitionID {
	if f, ok := parseFenceName(name); ok {
		return log.PartitionID(f.Group - 1)
	}
	if p, ok := partitionOfLockProperty(name); ok {
		return p
	}
	at, ok := strings.CutPrefix(name, RestoredProperty)
	if p, err := log.ParsePosition(at); ok && err == nil && len(p.Parts()) == 1 {
		return log.PartitionID(p.Parts()[0].Group - 1)
	}
	return 0
}

// IsCatalogTable reports whether t is one of the system tables that store the catalog.
func IsCatalogTable(t log.TableID) bool {
	return t == SystemNamespaces || t == SystemTables || t == SystemSchemaHistory || t == SystemViews || t == SystemSequences || t == SystemTypes ||
		t == SystemDroppedTables || t == SystemObjects || t == SystemAddedGroups || IsRightsTable(t)
}

// RightsTables are the system tables from which Catalog.Rights is built.
var RightsTables = []log.TableID{SystemRoles, SystemRoleMembers, SystemGrants, SystemPolicies, SystemTokens, SystemACLs}

// IsRightsTable reports whether t is one of RightsTables.
func IsRightsTable(t log.TableID) bool { return slices.Contains(RightsTables, t) }
