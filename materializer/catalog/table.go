package catalog

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// TableKind determines how a table's rows are stored.
type TableKind string

// The kinds of table.
const (
	// Shared is one table for all users, with a primary key.
	Shared TableKind = "shared"
	// User is a table in which each row belongs to a user. UserColumn is a hidden leading key
	// column and the partition key.
	User TableKind = "user"
	// Stream is append-only: it has no state and no reads by key.
	Stream TableKind = "stream"
	// Events is a keyed table whose rows are never updated. Its last key column numbers the rows of
	// each stream without gaps.
	Events TableKind = "events"
)

// UserColumn is the hidden leading key column of a User table.
const UserColumn = "_user"

// Table is the definition of a table, with all its schema versions. It is immutable: the catalog
// replaces it when it changes. It is stored as JSON in the definition column of system.tables.
type Table struct {
	ID         log.TableID   `json:"id"`
	Namespace  string        `json:"namespace"`
	Name       string        `json:"name"`
	Kind       TableKind     `json:"kind"`
	Partitions int           `json:"partitions"`
	Versions   []*row.Schema `json:"versions"` // ascending, Versions[i].Version == i+1
	Options    TableOptions  `json:"options"`
	Checks     []Constraint  `json:"checks,omitempty"`
	Created    int64         `json:"created"` // microseconds
	Indexes    []*Index      `json:"indexes,omitempty"`
	LastIndex  uint32        `json:"last_index,omitempty"` // highest index ID ever assigned

	Keys    []*Key `json:"keys,omitempty"`     // other than the primary key
	KeyName string `json:"key_name,omitempty"` // see PrimaryKeyName

	// These describe a stored primary key, and need feature.Recovery.
	KeyComment string `json:"key_comment,omitempty"`
	KeyAdded   bool   `json:"key_added,omitempty"` // it has replaced a hidden key, so both dialects can drop it

	Predecessors []Predecessor `json:"predecessors,omitempty"` // oldest first
	// FirstOffset is where the log of each partition begins. It is above all offsets of the Predecessors.
	FirstOffset log.Offset `json:"first_offset,omitempty"`

	// Evicts is set with Options.LocalRetention and never cleared: the state may lack some events.
	Evicts bool `json:"evicts,omitempty"`
	// Losses counts the repairs that have given up evicted events. No change records their removal, so
	// views and live results may still have them.
	Losses uint32 `json:"losses,omitempty"`

	// Abandoned is set while the source of the subscription that has filled the table has no such table.
	// The table keeps its rows, but policies and views cannot use them. It needs feature.Conversions.
	Abandoned bool `json:"abandoned,omitempty"`

	RowSecurity RowSecurity `json:"row_security,omitempty"`
	// ForceRowSecurity subjects the owners of the table to its policies.
	ForceRowSecurity bool `json:"force_row_security,omitempty"`
	// Policies that were created at or after this time, in microseconds, apply row security in
	// their subqueries. Earlier ones, and all if it is 0, were stored by a release that did not.
	PoliciesSince int64 `json:"policies_since,omitempty"`

	// Revision counts the replacements of the definition, so that concurrent changes are detected.
	Revision uint64 `json:"revision,omitempty"`

	// Comments has the comments of columns by ID, and that of the table under 0.
	Comments map[uint32]string `json:"comments,omitempty"`
	// PolicyComments has comments by the names of policies. It needs feature.Routines.
	PolicyComments map[string]string `json:"policy_comments,omitempty"`

	Tuning Tuning `json:"tuning,omitzero"`

	FormerNames []FormerName `json:"former_names,omitempty"` // oldest first

	Topic *Topic `json:"topic,omitempty"` // nil unless a Kafka client created the table

	Derived *Derivation `json:"derived,omitempty"` // nil unless it is a materialized view or a queue

	// FilledBy is the node that is filling the table while it is hidden, or 0 if the table is
	// visible.
	FilledBy log.NodeID `json:"filler,omitempty"`

	Dropped *Drop `json:"dropped,omitempty"` // nil unless it is among Catalog.DroppedTables

	Group log.GroupID `json:"-"` // in which to create the table, or 0 for any

	prepared      *tablePlan // nil until Prepare is called
	defined       log.Offset // see DefinedAt
	initialGroups int        // of the cluster, if the table has a partition in each group
	awaitsRows    bool       // see AwaitsRows

	private, isNew bool // see IsPrivate and IsNew
	keysLag        bool // see KeysLag
}

// RowSecurity specifies whether the row policies of a table apply.
type RowSecurity string

// The values that ALTER TABLE ... ROW LEVEL SECURITY sets. The first statement about a policy also
// enables row security. A table from an earlier release may have policies and neither value, in
// which case the policies apply.
const (
	RowSecurityEnabled  RowSecurity = "enabled"  // without a policy, only the owner sees rows
	RowSecurityDisabled RowSecurity = "disabled" // policies are kept but do not apply
)

// TableOptions are the WITH options other than type and partitions. Zero selects the server's
// default.
type TableOptions struct {
	// PartitionBy lists key columns. The default is the whole key, or UserColumn for a User table.
	PartitionBy []string `json:"partition_by,omitempty"`

	Sharding string         `json:"sharding,omitempty"` // strategy name
	TTL      limit.Duration `json:"ttl,omitempty"`      // of stream rows; a topic may have limit.WithRetention

	// Retention applies to flushed changes in the log.
	limit.Retention

	// LocalRetention is how long flushed events stay in the state and in the log. It requires
	// feature.Growth.
	LocalRetention limit.Duration `json:"local_retention,omitempty"`

	// History is how long replaced and deleted rows are kept. The default is unlimited.
	History limit.Duration `json:"history,omitempty"`
	// PrivateHistory restricts replaced and deleted rows to the holders of identity.History.
	PrivateHistory bool `json:"private_history,omitempty"`

	// Storage names the storage of new data files. The default is the data directory.
	Storage string `json:"storage,omitempty"`
	// Iceberg keeps Iceberg metadata in Storage. It requires feature.Routines.
	Iceberg bool `json:"iceberg,omitempty"`

	FlushRows limit.Count `json:"flush_rows,omitempty"`

	// DeadLetters sends invalid records from Kafka clients to a separate topic, and writes the
	// valid ones.
	DeadLetters bool `json:"dead_letters,omitempty"`
}

// tablePlan holds the data that is precomputed for a table.
type tablePlan struct {
	newest      *row.Schema // the schema that the plan was computed for
	names       []storage.PartitionName
	decoder     row.Decoder
	partitionBy []int // positions in the key
	generated   []int
	fields      []datum.Field
	indexes     []*IndexPlan
	indexCount  int         // including the unused ones
	dependent   *StoredView // nil unless the table is derived
}

// Prepare precomputes the layouts, projections and partition names of t, which are otherwise
// computed on each use. It must be called before t is shared.
func (t *Table) Prepare() {
	for _, s := range t.Versions {
		s.Prepare()
	}
	t.prepared = t.newPlan()
}

// plan returns the prepared plan. It computes a new one if the table is not prepared or its
// versions have changed.
func (t *Table) plan() *tablePlan {
	if p := t.prepared; p != nil && p.newest == t.Schema() && len(p.names) == t.Partitions && p.indexCount == len(t.Indexes) {
		return p
	}
	return t.newPlan()
}

func (t *Table) newPlan() *tablePlan {
	p := &tablePlan{newest: t.Schema(), fields: t.Schema().Fields(), partitionBy: t.partitionColumns()}
	p.generated = GeneratedColumns(t.Schema())
	for i := range t.Partitions {
		p.names = append(p.names, statekey.Rows(t.ID, log.PartitionID(i)))
	}
	p.decoder = row.NewDecoder(t.Versions)
	p.indexes, p.indexCount, p.dependent = t.newIndexPlans(), len(t.Indexes), t.AsView()
	return p
}

// partitionColumns returns the positions of the key columns that determine the partition.
func (t *Table) partitionColumns() []int {
	s := t.Schema()
	by := t.Options.PartitionBy
	if len(by) == 0 && t.Kind == User {
		by = []string{UserColumn}
	}
	var places []int
	for i, c := range s.Key {
		if t.Kind == Events && i == len(s.Key)-1 {
			break
		}
		if len(by) == 0 || slices.Contains(by, s.Columns[c].Name) {
			places = append(places, i)
		}
	}
	return places
}

// Schema returns the newest version.
func (t *Table) Schema() *row.Schema { return t.Versions[len(t.Versions)-1] }

// Fields returns the columns of the newest version in the form that expr.Compile needs. The caller
// must not modify them.
func (t *Table) Fields() []datum.Field { return t.plan().fields }

// SchemaAt returns the given schema version, or nil if t does not have it.
func (t *Table) SchemaAt(version uint32) *row.Schema {
	if version == 0 || uint64(version) > uint64(len(t.Versions)) {
		return nil
	}
	return t.Versions[version-1]
}

// QualifiedName returns "namespace.name".
func (t *Table) QualifiedName() string { return t.Namespace + "." + t.Name }

// PartitionOf returns the partition of a key: the hash of the partition columns modulo the number
// of partitions. key must have all key columns, in key order and of the columns' types. It is an
// error to call it for a stream without a key, whose writers choose the partition.
func (t *Table) PartitionOf(key []datum.Value) (log.PartitionID, error) {
	s := t.Schema()
	if len(s.Key) == 0 {
		return 0, problem.New(problem.Unsupported, "%s has no key that could choose a partition", t.QualifiedName())
	}
	if len(key) != len(s.Key) {
		return 0, problem.New(problem.TypeMismatch, "the key of %s has %d columns, not %d", t.QualifiedName(), len(s.Key), len(key))
	}
	if t.Namespace == SystemNamespace {
		return groupPartitionOf(t, key), nil
	}
	var space [64]byte
	buf := space[:0]
	for _, i := range t.plan().partitionBy {
		var err error
		if buf, err = row.AppendKeyColumn(buf, key[i]); err != nil {
			return 0, err
		}
	}
	return t.partitionOfHash(buf), nil
}

// RowMutation returns the Insert or Upsert of a complete row. The values are in the column order of
// the newest schema. For a stream without a key, the mutation goes to partition 0, which the caller
// may change.
func (t *Table) RowMutation(op mutation.Op, values []datum.Value) (mutation.Mutation, error) {
	s := t.Schema()
	m := mutation.Mutation{Op: op, Schema: s.Version, Version: mutation.AnyVersion, Partition: log.Partition{Table: t.ID}}
	var err error
	if m.Row, err = row.Encode(nil, s, values); err != nil || len(s.Key) == 0 {
		return m, err
	}
	m.Key, m.Partition.ID, err = t.Locate(nil, values)
	return m, err
}

// KeyMutation returns a Patch or Remove of the row with the given key. The caller sets Set, Where,
// Version and Miss.
func (t *Table) KeyMutation(op mutation.Op, key []datum.Value) (mutation.Mutation, error) {
	p, err := t.PartitionOf(key)
	if err != nil {
		return mutation.Mutation{}, err
	}
	m := mutation.Mutation{Op: op, Schema: t.Schema().Version, Version: mutation.AnyVersion, Partition: log.Partition{Table: t.ID, ID: p}}
	if m.Key, err = row.EncodeKey(nil, key); err != nil {
		return m, err
	}
	return m, t.checkKey(m.Key)
}

// maxKey is the maximum size of an encoded key in bytes, which every backend supports.
const maxKey = storage.MaxKey

func (t *Table) checkKey(key []byte) error {
	if len(key) <= maxKey {
		return nil
	}
	return problem.New(problem.OutOfRange, "a key of %s has at most %d bytes, not %d", t.QualifiedName(), maxKey, len(key)).
		WithHint("make a digest of the value the key, and keep the value in a column that is no key")
}

// Locate appends the encoded key of a row of the newest schema to dst, and returns its partition.
// It is equivalent to row.EncodeKey and PartitionOf, but encodes the key only once if the whole key
// determines the partition.
func (t *Table) Locate(dst []byte, values []datum.Value) (key []byte, p log.PartitionID, err error) {
	s, plan := t.Schema(), t.plan()
	var space, part [96]byte
	buf, hashed := space[:0], part[:0]
	for _, c := range s.Key {
		if buf, err = row.AppendKeyColumn(buf, values[c]); err != nil {
			return nil, 0, datum.InColumn(s.Columns[c].Name, err)
		}
	}
	if t.Namespace == SystemNamespace {
		return append(dst, buf...), groupPartitionOf(t, values), t.checkKey(buf) // the key of a system table is its first columns
	}
	if len(plan.partitionBy) == len(s.Key) {
		hashed = buf
	} else {
		for _, i := range plan.partitionBy {
			if hashed, err = row.AppendKeyColumn(hashed, values[s.Key[i]]); err != nil {
				return nil, 0, err
			}
		}
	}
	return append(dst, buf...), t.partitionOfHash(hashed), t.checkKey(buf)
}

// PartitionsOf returns the partitions of the rows in which each key column has one of the listed
// values. A nil list matches any value. If there are more than most combinations, it returns all
// partitions.
func (t *Table) PartitionsOf(columns [][]datum.Value, most int) []log.PartitionID {
	keys := [][]byte{nil}
	for _, i := range t.plan().partitionBy {
		if columns[i] == nil || len(keys)*len(columns[i]) > most {
			return t.allPartitions()
		}
		var next [][]byte
		for _, k := range keys {
			for _, v := range columns[i] {
				longer, err := row.AppendKeyColumn(slices.Clip(k), v)
				if err != nil {
					return t.allPartitions()
				}
				next = append(next, longer)
			}
		}
		keys = next
	}
	var out []log.PartitionID
	for _, k := range keys {
		out = append(out, t.partitionOfHash(k))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (t *Table) allPartitions() []log.PartitionID {
	out := make([]log.PartitionID, t.Partitions)
	for i := range out {
		out[i] = log.PartitionID(i)
	}
	return out
}

func (t *Table) partitionOfHash(columns []byte) log.PartitionID {
	return log.PartitionID(xxhash.Sum64(columns) % uint64(t.Partitions))
}

// DecodeRow validates the structure of raw. Values are decoded on access and share raw's memory.
func (t *Table) DecodeRow(raw []byte) (row.Row, error) { return t.plan().decoder.Decode(t, raw) }

// StatePartition returns the name of the storage partition that holds the rows of partition p. The
// names of a prepared table are cached.
func (t *Table) StatePartition(p log.PartitionID) storage.PartitionName {
	if names := t.plan().names; int(p) < len(names) {
		return names[p]
	}
	return statekey.Rows(t.ID, p)
}

// NewRowObjects returns a writer of t's rows as JSON objects.
func NewRowObjects(t *Table) *row.Objects { return row.NewObjects(t, t.Schema(), t.plan().decoder) }

// DefinedAt returns the offset of the change in system.tables that this definition comes from.
func (t *Table) DefinedAt() log.Offset { return t.defined }

// Limits of a table's definition.
const (
	MaxNameBytes  = 63
	MaxColumns    = 1600
	MaxPartitions = 1024
	// DefaultPartitions is the number of partitions if CREATE TABLE does not specify one.
	DefaultPartitions = 4
)

// Copy returns a shallow copy of t that is not prepared.
func (t *Table) Copy() *Table {
	next := *t
	next.prepared = nil
	return &next
}

// Ends calls end for each partition of t, until it fails.
func (t *Table) Ends(end func(log.Partition) (log.Offset, error)) (ends []log.Offset, err error) {
	ends = make([]log.Offset, t.Partitions)
	for p := 0; p < len(ends) && err == nil; p++ {
		ends[p], err = end(log.Partition{Table: t.ID, ID: log.PartitionID(p)})
		if !t.IsNew() { // end may read a state from before t
			ends[p] = max(ends[p], t.FirstOffset)
		}
	}
	return ends, err
}
