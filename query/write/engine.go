package write

import (
	"net/url"
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/sequence"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/write/keptresult"
	"kalamlog.dev/kalam/query/write/privilege"
	"kalamlog.dev/kalam/query/write/retry"
	"kalamlog.dev/kalam/query/write/scratch"
	"kalamlog.dev/kalam/query/write/txbudget"
)

// Options configures an Engine. All fields are required.
type Options struct {
	Bus          *notify.Bus
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Reads        *read.Engine // finds rows that only a query can find
	Policies     *policy.Engine
	Sequences    *sequence.Service
	Budget       *txbudget.Budget
	Memory       *admission.MemoryBudget // may be nil
	Disk         scratch.Disk            // for large transactions
	SpillRows    int                     // see query.Options; may be 0
	Statements   *prometheus.CounterVec  // counts the batches that were written
}

// Engine runs the statements that change rows. It is safe for concurrent use.
type Engine struct {
	Options
	// Compilations counts how often statements have compiled a clause or an expression, or composed a query.
	Compilations atomic.Int64

	retries *retry.Queues
}

// New returns an engine.
func New(o Options) *Engine { return &Engine{Options: o, retries: retry.New()} }

// Terms says how the changes of a statement are written to the log.
type Terms struct {
	// Transaction collects the changes until COMMIT. If it is nil they are proposed when the
	// statement ends.
	Transaction *Transaction
	Once        Once
	Steps       bool // a statement for many rows may take several steps, each all or nothing
	Backfill    bool // the statement is a step of a definition, and fires no trigger
}

// Changes returns the changes that the transaction has made so far. Outside of a transaction it
// returns nil.
func (t Terms) Changes() *access.Pending {
	if t.Transaction == nil || t.Transaction.receipt.Replayed {
		return nil
	}
	return t.Transaction.changes
}

// Once identifies a statement, so that its changes are applied only once even if the client repeats
// the request. With the zero value they are applied each time.
type Once struct {
	User        string // who has sent the request
	Key         string // the request's idempotency key; empty: it has none
	Scope       string // of Key, as policy.Engine.KeyScope returns it
	Place       string // of the statement in the request: "2", or "2.1" within an EXECUTE AS
	Fingerprint uint64 // hash of what the client has sent
	OnReplay    func() // is called if an earlier request has made the changes; may be nil

	// Unused tells that no earlier request has had Key, so the statement need not look for one.
	Unused bool

	// Result, if not nil, is stored with the commit of an Interactive.
	Result *keptresult.Recorder

	Progress *Progress // of the request; nil if it has no key
}

// MayBeRepeated reports whether an earlier request may have run the statement.
func (o Once) MayBeRepeated() bool { return o.Key != "" && !o.Unused }

// Note records a receipt, and calls OnReplay if it is that of an earlier request.
func (o Once) Note(r materializer.WriteReceipt) {
	if p := o.Progress; p != nil && !r.Position.IsZero() {
		p.noted, p.Wrote, p.Position = o.Place, p.Wrote || !r.Replayed, p.Position.Max(r.Position)
	}
	if r.Replayed && o.OnReplay != nil && !o.Unused {
		o.OnReplay()
	}
}

// Statement returns the Once of a statement of the request or EXECUTE AS that o is for; n counts
// from 1.
func (o Once) Statement(n int) Once {
	if o.Place != "" {
		o.Place += "."
	}
	o.Place += strconv.Itoa(n)
	return o
}

// key is unique for the user, the request and the statement. A name may have a slash too.
func (o Once) key() string {
	if o.Key == "" {
		return ""
	}
	return url.PathEscape(o.User) + "/sql/" + o.Place + "/" + o.Key + o.Scope
}

// Batch returns an empty batch for the statement.
func (o Once) Batch(c *call.Call) mutation.Batch {
	return mutation.Batch{Caller: c.Caller.Name, IdempotencyKey: o.key(), Fingerprint: o.Fingerprint}
}

// statement is a running statement.
type statement struct {
	*Engine
	call.Statement
	Terms
	out     result.Sink
	permit  *policy.Permit // set by writable
	sources []*read.Plan   // the queries that supply its rows
	blind   bool           // it changes rows by key without having read them
	inserts bool           // it is an INSERT

	prepared *Prepared // may be nil
	kept     *resolved // set by writable

	collected *searchMemory // nil unless it counts the rows that it finds

	planned  *catalog.Catalog // set by writable
	aside    *Spool           // the mutations so far, if it is large
	own      ownLocks         // likewise
	awaited  bool             // awaitFound has locked them
	implicit bool             // it has begun its Transaction, and ends it
	fires    *firing          // nil unless triggers concern it
}

func (e *Engine) start(st call.Statement, terms Terms, out result.Sink) *statement {
	return &statement{Engine: e, Statement: st, Terms: terms, out: out, kept: &unresolved}
}

// proposal is the batch of a statement. Its first mutations, silent in number, do not count as
// rows, because each only prepares another mutation of the batch.
type proposal struct {
	mutation.Batch
	silent int
	moves  bool // rows get other keys: they are removed and inserted
	found  bool // the rows were looked for, not named by the statement
	probes bool // ON CONFLICT names the key, which counts as reading the new rows

	unguarded bool // row policies do not apply

	links []constraint.Move // if moves

	searched bool            // a query has found the rows: each occurs once, with the version that was read
	numbered bool            // they have the order of a subquery
	twice    error           // see Spool
	targets  map[string]bool // the conflict targets that must not recur
	lines    []int64         // of the mutations of COPY

	chunk  *chunk         // if it is a part of a large statement
	bounds *policy.Frozen // likewise

	records int // of a topic, of which a mutation has many; 0: each mutation is a row
}

// policies returns the row policies as they are after the earlier statements of the transaction.
func (s *statement) policies() *policy.Engine { return s.Policies.In(s.Changes()).Under(s.Isolation) }

// batch returns a new, empty batch of the statement.
func (s *statement) batch() *proposal { return &proposal{Batch: s.Once.Batch(s.Call)} }

// writable returns the table that a statement changes, or an error if the caller lacks one of the
// rights that the statement needs on it or on its columns.
func (s *statement) writable(name parse.TableName, st parse.Statement) (*catalog.Table, *authorize.ColumnRights, error) {
	catalog, needs := s.Catalog(s.Materializer), privilege.Needs(st)
	t, may, err := s.findTable(catalog, name, st)
	if err == nil && (s.Local == nil || !s.Local.Feeds) {
		err = catalog.CheckUnfed(t)
	}
	if err == nil && s.Isolation != nil {
		err = isolation.CheckDefinition(s.Isolation.Catalog, catalog, t)
	}
	if err != nil {
		return nil, nil, err
	}
	s.planned = catalog
	if s.permit = s.Policies.Permit(catalog, s.Caller, t, needs); s.permit != nil && s.Transaction != nil && s.Interactive() == nil {
		s.Transaction.permits = append(s.Transaction.permits, s.permit)
	}
	return t, may, privilege.RequireColumns(may, t.Schema(), st)
}

// keyedTable does what writable does, and returns an error if the table is a stream. verb is the
// statement, which streams do not support.
func (s *statement) keyedTable(name parse.TableName, st parse.Statement, verb string) (*catalog.Table, error) {
	t, _, err := s.writable(name, st)
	if err == nil && t.Kind == catalog.Stream {
		return nil, problem.New(problem.Unsupported, "%s is a stream: %s is not possible", t.QualifiedName(), verb).At(name.Position)
	}
	if err == nil && t.Kind == catalog.Events && verb == "MERGE" {
		return nil, problem.New(problem.Unsupported, "%s is an event table: MERGE is not possible", t.QualifiedName()).At(name.Position).WithHint("use INSERT")
	}
	return t, err
}
