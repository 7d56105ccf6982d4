package wire

import "encoding/json"

// SQLRequest is the body of POST /v1/sql.
type SQLRequest struct {
	// one or more statements separated by semicolons
	SQL    string            `json:"sql"`
	Params []json.RawMessage `json:"params,omitempty"` // values of $1, $2, ...
	// position that the reads must include
	AtLeast string `json:"at_least,omitempty"`
	// of unqualified table names; default "default"
	Namespace string `json:"namespace,omitempty"`
	// how long the statements may take together, within the server's own limit
	TimeoutMS int64 `json:"timeout_ms,omitempty"`
	// what each query may take, such as 256MiB, within the server's own limit
	MemoryLimit string `json:"memory_limit,omitempty"`
	// how many each query may use, within the server's own limit
	Threads int `json:"threads,omitempty"`
	// false: an UPDATE or DELETE of many rows may take several steps; default true
	Atomic *bool `json:"atomic,omitempty"`
	// returns the columns and parameter types of each statement without running it
	Describe bool `json:"describe,omitempty"`
	// "postgres" for PostgreSQL's dialect; default "kalam"
	Dialect string `json:"dialect,omitempty"`
	// NewSession, or the ID of the session in which the statements run
	Session string `json:"session,omitempty"`
	// the name or schema.name of a function or procedure to call instead of SQL
	Function string `json:"function,omitempty"`
	// its arguments by name, which follow those in Params
	Args map[string]json.RawMessage `json:"args,omitempty"`
}

// SQLReply answers POST /v1/sql. If a statement failed after earlier ones of the batch were done,
// Results holds those and Error says which one failed.
type SQLReply struct {
	Results   []Result `json:"results"`
	Error     *Error   `json:"error,omitempty"`
	TookMS    float64  `json:"took_ms"`
	PlanCache string   `json:"plan_cache,omitempty"` // hit or miss, of the last statement
}

// Result is what one statement gave.
type Result struct {
	Columns  []Column            `json:"columns"`
	Rows     [][]json.RawMessage `json:"rows"`
	RowCount int64               `json:"row_count"`
	Position string              `json:"position"`
	// of a write with atomic=false that took several; each was all or nothing
	Batches int `json:"batches,omitempty"`
	// about a statement that has succeeded, but may not do what its author expects
	Warnings []string `json:"warnings,omitempty"`
	// the types of $1, $2, ... of a statement that was described or prepared
	Params []string `json:"params,omitempty"`
	// the statement failed after these rows
	Incomplete bool `json:"incomplete,omitempty"`
}

// Column describes a column of a result. Type is its SQL name.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// OffsetRange is the offsets that a write got in one partition, both included. Offsets between them
// may belong to other writers.
type OffsetRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// WriteReply answers POST /v1/tables/{namespace}/{table}/rows. If the body broke off or was refused
// midway, Error says why and the other members say what was kept: always the first RowCount rows of
// the body.
type WriteReply struct {
	RowCount int64                  `json:"row_count"`
	Position string                 `json:"position"`
	Offsets  map[string]OffsetRange `json:"offsets"` // by partition number
	// each was all or nothing; of one batch the whole write was
	Batches  int   `json:"batches"`
	Rejected int64 `json:"rejected,omitempty"` // rows that went to the table of rejects
	// the numbers in the body, from 1, of the first 1,000 of them
	RejectedRows []int64 `json:"rejected_rows,omitempty"`
	// about values that were rounded, lost their time zone or may be meant otherwise
	Warnings []string `json:"warnings,omitempty"`
	Error    *Error   `json:"error,omitempty"`
	// generated IDs and event versions of the first 1,000 rows of an insert or upsert, by column
	Generated        []map[string]json.RawMessage `json:"generated,omitempty"`
	GeneratedColumns []Column                     `json:"generated_columns,omitempty"`
}

// RowReply answers GET /v1/tables/{namespace}/{table}/rows/{key}.
type RowReply struct {
	Row      map[string]json.RawMessage `json:"row"`
	Version  uint64                     `json:"version"` // what If-Match expects
	Position string                     `json:"position"`
	Warnings []string                   `json:"warnings,omitempty"`
}

// ErrorReply is the body of every refusal.
type ErrorReply struct {
	Error Error `json:"error"`
}

// Error is the one shape of an error.
type Error struct {
	Code      string `json:"code"`                // stable name
	Message   string `json:"message"`             // one sentence
	Hint      string `json:"hint,omitempty"`      // what to do about it
	SQLState  string `json:"sqlstate"`            // of the SQL standard and PostgreSQL
	Position  int    `json:"position,omitempty"`  // 1-based character in the statement
	Statement int    `json:"statement,omitempty"` // 1-based statement of the batch
	// seconds after which trying again makes sense: of rate_limited
	RetryAfter float64 `json:"retry_after,omitempty"`
	// of a stream of rows: the first so many are stored
	RowsKept *int64 `json:"rows_kept,omitempty"`
	// the name of the violated constraint
	Constraint string `json:"constraint,omitempty"`

	Conflict *Conflict `json:"conflict,omitempty"` // the row that a refused write met

	// the table of a violated constraint
	Schema string `json:"schema,omitempty"`
	Table  string `json:"table,omitempty"`
	// the column whose value is NULL or invalid
	Column string `json:"column,omitempty"`

	Detail  string `json:"detail,omitempty"`  // of an error in a routine
	Context string `json:"context,omitempty"` // the routines that were running, innermost first
}

// Conflict tells about the row for which a write was refused: duplicate_key, key_not_found,
// version_conflict.
type Conflict struct {
	Key json.RawMessage `json:"key"`           // its key columns, as an object
	Row int64           `json:"row,omitempty"` // 1-based place in the body
	// what If-Match would have to be now; null if there is no such row
	CurrentVersion *int64 `json:"current_version"`
}

// Health answers GET /health and GET /ready.
type Health struct {
	Status string `json:"status"`           // ok, starting, leaving or draining
	Reason string `json:"reason,omitempty"` // what a starting or leaving node waits for
}

// ClusterStatus answers GET /v1/cluster.
type ClusterStatus struct {
	Cluster string        `json:"cluster"`           // id
	Node    uint64        `json:"node"`              // the one that answers
	Leader  uint64        `json:"leader"`            // node that leads, 0: none
	Term    uint64        `json:"term"`              // Raft's, of the leader
	Groups  []RaftGroup   `json:"groups"`            // from the first
	Problem string        `json:"problem,omitempty"` // why the members cannot be told for sure
	Nodes   []ClusterNode `json:"nodes"`

	FeatureVersion uint32 `json:"feature_version,omitempty"` // the one that is in use

	ExpiryPause *ExpiryPause `json:"expiry_pause,omitempty"` // nil: expiry is running
}

// ExpiryPause tells why no data is deleted because of its age.
type ExpiryPause struct {
	Reason string `json:"reason"`          // restore, operator or late_start
	Until  int64  `json:"until,omitempty"` // microseconds; 0: no end is set
}

// RaftGroup tells who leads a group, as the node that answers knows it. The first group has the
// catalog: its leader is the cluster's.
type RaftGroup struct {
	Group  uint64 `json:"group"`
	Leader uint64 `json:"leader"` // node, 0: none
	Term   uint64 `json:"term"`

	Replicas []GroupReplica `json:"replicas,omitempty"` // none if the group is on all nodes
}

// GroupReplica describes the replica of a Raft group on one node.
type GroupReplica struct {
	Node        uint64 `json:"node"`
	State       string `json:"state"`                  // planned, copying, active or leaving
	Serves      bool   `json:"serves"`                 // the node answers requests for the group
	ReadReplica bool   `json:"read_replica,omitempty"` // it does not vote
	Implied     bool   `json:"implied,omitempty"`      // a view or a policy in another group of the node needs it
	Replaces    uint64 `json:"replaces,omitempty"`     // the node whose replica leaves when this one is active
	Progress    string `json:"progress,omitempty"`     // what it does or waits for
}

// ClusterNode describes a node.
type ClusterNode struct {
	Node    uint64 `json:"node"`
	Replica uint64 `json:"replica"`
	// leader, follower, learner (does not vote yet), read_replica (does not vote), removed, unknown
	Role     string `json:"role"`
	Leads    int    `json:"leads"`              // groups
	Up       bool   `json:"up"`                 // it answers
	Position string `json:"position,omitempty"` // up to where it has applied
	Raft     string `json:"raft,omitempty"`     // addresses
	HTTP     string `json:"http,omitempty"`
	Kafka    string `json:"kafka,omitempty"`
	Version  string `json:"version,omitempty"`
	DiskFull bool   `json:"disk_full,omitempty"` // it refuses writes
	Drained  bool   `json:"drained,omitempty"`   // it gives its Raft groups to other nodes
	Problem  string `json:"problem,omitempty"`   // why it does not answer

	MaxFeatureVersion uint32 `json:"max_feature_version,omitempty"` // the highest that it supports; 0: not known
}

// ClusterChange is the body of POST /v1/cluster/add, remove, replace, promote, transfer, drain,
// undrain, add-group, move-group and rebalance.
type ClusterChange struct {
	Node    uint64 `json:"node"`
	Address string `json:"address,omitempty"` // of add: where the node listens for peers
	Group   uint64 `json:"group,omitempty"`   // of add-group: the last Raft group to add, by default the next one; of move-group

	Nodes    []uint64 `json:"nodes,omitempty"`    // of add-group: the nodes of the new groups
	From     uint64   `json:"from,omitempty"`     // of move-group: the node that loses its replica
	To       uint64   `json:"to,omitempty"`       // of move-group: the node that gets a replica
	Replicas int      `json:"replicas,omitempty"` // of rebalance: the voters of each group, by default cluster.replicas
	Without  []uint64 `json:"without,omitempty"`  // of rebalance: the nodes that lose their voters

	ReadReplica    bool `json:"read_replica,omitempty"`     // of add and move-group: the node or the replica does not vote
	AcceptDataLoss bool `json:"accept_data_loss,omitempty"` // give up data that only the replicas which are removed have
}

// Backup answers POST /v1/backup and GET /v1/backup/{id}: what a backup at one position consists
// of. The server keeps all of it until the backup is ended, or nothing of it has been asked for in
// a while.
type Backup struct {
	ID       string       `json:"id"`
	Cluster  string       `json:"cluster"` // id of the cluster that it is of
	Node     uint64       `json:"node"`    // that it is taken from
	Version  string       `json:"version"` // of the program
	Position string       `json:"position"`
	Groups   int          `json:"groups,omitempty"` // Raft groups, 0: 1
	Term     uint64       `json:"term"`             // Raft's, the highest of the groups
	Created  int64        `json:"created"`          // microseconds
	Parts    []BackupPart `json:"parts"`

	// FeatureVersion is what a release must support to restore it; 0 from a release without versions.
	FeatureVersion uint32 `json:"feature_version,omitempty"`
	// AddedGroups is how many of the Groups the cluster was not created with.
	AddedGroups int `json:"added_groups,omitempty"`
	// Stale means that the node had no majority, so the backup may lack acknowledged writes.
	Stale bool `json:"stale,omitempty"`
}

// BackupSumTrailer is the HTTP trailer with the hexadecimal SHA-256 of a part of a backup.
const BackupSumTrailer = "Kalam-Sha256"

// BackupPart is a file of a backup.
type BackupPart struct {
	// its path, below the backup's directory and below /v1/backup/{id}/
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"` // while Sha256 is not set an estimate, 0 for none
	// hexadecimal; what is made while it is sent has it in the trailer Kalam-Sha256
	Sha256 string `json:"sha256,omitempty"`
}
