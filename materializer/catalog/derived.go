package catalog

import (
	"encoding/json"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// Derivation defines how apply fills a materialized view or a queue. It is immutable.
type Derivation struct {
	Active *Generation `json:"active,omitempty"` // writes the table; nil during the first backfill
	Next   *Generation `json:"next,omitempty"`   // is being built, and will replace Active
	Last   uint32      `json:"last"`             // highest generation number ever assigned

	// Spans makes apply record each matview.Span of a view. It needs feature.Pipelines.
	Spans bool `json:"spans,omitempty"`

	// Previous writes the table until it has handed over to Active. It needs feature.Pipelines.
	Previous *Generation `json:"previous,omitempty"`

	// Frozen is the generation that Active continues FromCommit. It needs feature.Conversions.
	Frozen *Frozen `json:"frozen,omitempty"`

	// Salt keeps KeyColumn from revealing the keys of source rows.
	Salt  []byte `json:"salt,omitempty"`
	Queue *Queue `json:"queue,omitempty"`
}

// Frozen is a generation of a queue or a stream whose sources have got other types or another key. It only
// finishes the transactions that precede that change. Nothing depends on it, so it is not among
// Derivation.Generations.
type Frozen struct {
	Generation

	// The schema versions for which it was planned: of its own table, and of each of its Sources.
	Version        uint32   `json:"version"`
	SourceVersions []uint32 `json:"source_versions"`
}

// Generation is one version of the query of a derived table. Each has its own operator state.
type Generation struct {
	Number uint32    `json:"number"`
	Query  string    `json:"query"`
	Home   string    `json:"home"` // the namespace of unqualified names in Query
	Uses   []ViewUse `json:"uses,omitempty"`
	Budget int64     `json:"budget"` // units of work for each batch

	// Added are the columns that the table gains when the generation becomes active.
	Added []row.Column `json:"added,omitempty"`

	// Unique has sets of positions in QueryColumns that identify a row. It needs feature.Pipelines.
	Unique [][]int `json:"unique,omitempty"`

	// Start tells what happens to the rows that the table already has.
	Start Start `json:"start,omitempty"`

	// KeepsRows makes a view with a key continue FromPrevious like a stream: it writes only later changes.
	KeepsRows bool `json:"keeps_rows,omitempty"`

	// Cut excepts rows from FromScratch. It needs feature.Pipelines.
	Cut *Cut `json:"cut,omitempty"`

	// Outdated is set once a plain view in Plan has another query. It has what Plan still reads, which
	// may no longer follow from Uses. It needs feature.Pipelines.
	Outdated []ViewUse `json:"outdated,omitempty"`

	// An incremental generation has a Plan, which is a dataflow.Plan, and its Sources.
	Plan    json.RawMessage `json:"plan,omitempty"`
	Sources []Source        `json:"sources,omitempty"`
	Decoded []int64         `json:"decoded,omitempty"` // IDs of the topic columns that the schema registry decodes
	Expiry

	Frontier *Frontier `json:"frontier,omitempty"` // nil without a lateness

	// Interleaved is set if a source with an event time mixes Kafka partitions. It needs feature.Pipelines.
	Interleaved bool `json:"interleaved,omitempty"`

	// Any other generation runs Query at this interval.
	Refresh    limit.Duration `json:"refresh,omitempty"`
	UserColumn int            `json:"user_column,omitempty"` // the position in Query of the first column of a User table
	Views      []byte         `json:"views,omitempty"`       // digest of the plain views that Query reads
}

// ManualRefresh is the Refresh of a generation that runs its query only once. It needs feature.Routines.
const ManualRefresh = limit.Duration(1_000_000 * time.Hour)

// Expiry has the options with which a plan frees its state and removes old rows.
type Expiry struct {
	Lateness    limit.Duration `json:"lateness,omitempty"`
	EventTime   []string       `json:"event_time,omitempty"` // column or table.column
	IdleTimeout limit.Duration `json:"idle_timeout,omitempty"`
	TTL         limit.Duration `json:"ttl,omitempty"` // of a view that is not a stream
}

// Start is the way in which a generation begins to write its table.
type Start string

// All but FromScratch need feature.Pipelines, and FromCommit needs feature.Conversions.
const (
	FromScratch  Start = ""         // its result replaces the rows
	FromNow      Start = "now"      // it adds only the rows that enter its result after the build
	FromPrevious Start = "previous" // it continues exactly where Derivation.Previous ends
	FromCommit   Start = "commit"   // it continues Derivation.Frozen with the transaction that has defined it
)

// Cut selects the rows of a view that were final when its query was replaced.
type Cut struct {
	Column int   `json:"column"` // the position of a time in QueryColumns
	Before int64 `json:"before"` // microseconds
}

// Source is one occurrence of a table in a plan.
type Source struct {
	Table   log.TableID `json:"table"`
	Columns []int64     `json:"columns"` // column IDs, or the constants below
	Events  EventTime   `json:"events,omitzero"`

	// Former has the predecessors of Table that the generation has read. It needs feature.Recovery.
	Former []log.TableID `json:"former,omitempty"`
}

// The system columns of a Source.
const (
	SourcePartition = -1 - iota
	SourceOffset
	SourceTimestamp
)

// Queue has the options of CREATE QUEUE.
type Queue struct {
	Lease     limit.Duration `json:"lease"`
	Attempts  int            `json:"attempts"`
	OrderedBy []int          `json:"ordered_by,omitempty"` // positions of columns

	// These need feature.Pipelines.
	FromNow  bool  `json:"from_now,omitempty"` // it was created with start = 'now'
	Revision int64 `json:"revision,omitempty"` // counts the changes of Attempts

	// Groups maps the texts in a column of OrderedBy to those that identify their groups, if these differ because
	// labels were converted. Each map is a permutation. It needs feature.Conversions.
	Groups map[int]map[string]string `json:"groups,omitempty"`
}

// KeyColumn is the hidden key of a materialized view whose own columns have no known key.
const KeyColumn = "_key"

// The columns of a queue that follow those of its query. ErrorColumn is hidden, and needs
// feature.Pipelines. Its name is not reserved, so a queue lacks it if its query uses the name.
const (
	JobColumn      = "_job"
	DueColumn      = "_due"
	AttemptsColumn = "_attempts"
	ErrorColumn    = "_error"
)

// Generations returns the existing generations, the active one first. d may be nil.
func (d *Derivation) Generations() []*Generation {
	if d == nil {
		return nil
	}
	return slices.DeleteFunc([]*Generation{d.Active, d.Next, d.Previous}, func(g *Generation) bool { return g == nil })
}

// Generation returns the generation with a number, or nil.
func (d *Derivation) Generation(number uint32) *Generation {
	for _, g := range d.Generations() {
		if g.Number == number {
			return g
		}
	}
	return nil
}

// IsSwitching reports whether the table still has the generation that Active continues.
func (d *Derivation) IsSwitching() bool { return d.Previous != nil || d.Frozen != nil }

// IsQueue reports whether t was created by CREATE QUEUE.
func (t *Table) IsQueue() bool { return t.Derived != nil && t.Derived.Queue != nil }

// IsMaterialized reports whether t is a materialized view.
func (t *Table) IsMaterialized() bool { return t.Derived != nil && t.Derived.Queue == nil }

// HasSpans reports whether t is a materialized view with Derivation.Spans.
func (t *Table) HasSpans() bool { return t.Derived != nil && t.Derived.Spans }

// AppendsResults reports whether t is a queue or a view that is a stream. What it has written is final.
func (t *Table) AppendsResults() bool { return t.Derived != nil && t.Kind == Stream || t.IsQueue() }

// KeepsEarlierRows reports whether t is a materialized view with rows that its query cannot compute again.
func (t *Table) KeepsEarlierRows() bool {
	return t.IsMaterialized() && slices.ContainsFunc(t.Derived.Generations(), func(g *Generation) bool { return g.Start != FromScratch || g.Cut != nil })
}

// QueryColumns returns a copy of the columns that the query of a derived table fills.
func (t *Table) QueryColumns() []row.Column {
	s := t.Schema()
	if t.IsQueue() {
		return slices.Clone(s.Columns[:s.Key[0]])
	}
	return slices.DeleteFunc(slices.Clone(s.Columns), func(c row.Column) bool { return c.Name == KeyColumn })
}

// Noun returns "table", "materialized view" or "queue".
func (t *Table) Noun() string {
	switch {
	case t.IsQueue():
		return "queue"
	case t.IsMaterialized():
		return "materialized view"
	}
	return "table"
}

// CheckWritable returns an error if no user may change t in one of the ways in a.
func (t *Table) CheckWritable(a identity.Access) *problem.Error {
	switch {
	case t.IsMaterialized() && a&(identity.Insert|identity.Update|identity.Delete) != 0:
		return problem.New(problem.Unsupported, "%s is a materialized view and cannot be written", t.QualifiedName()).
			WithHint("write to the tables that its query reads")
	case t.IsQueue() && a&identity.Insert != 0:
		return problem.New(problem.Unsupported, "%s is a queue: its query creates the jobs", t.QualifiedName()).
			WithHint("write to the tables that its query reads")
	case t.Kind == Events && a&identity.Update != 0:
		return problem.New(problem.Unsupported, "%s is an event table: its rows cannot be updated", t.QualifiedName()).
			WithHint("append another event")
	}
	return nil
}

// LocateDerived appends the key of a complete row of a materialized view to dst, and returns its
// partition. The key may contain NULL.
func (t *Table) LocateDerived(dst []byte, values []datum.Value) (_ []byte, p log.PartitionID, err error) {
	start := len(dst)
	if dst, err = row.AppendKey(dst, t.Schema(), values); err != nil {
		return nil, 0, err
	}
	hashed := dst[start:]
	if t.Kind == User {
		hashed, err = row.AppendKeyColumn(nil, values[0])
	}
	return dst, t.partitionOfHash(hashed), err
}
