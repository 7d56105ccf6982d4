package query

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/sequence"
	"kalamlog.dev/kalam/query/admin"
	"kalamlog.dev/kalam/query/admin/topic"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/cache"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/define"
	"kalamlog.dev/kalam/query/define/undo"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/query/routine"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/routine/schedule"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/activity"
	"kalamlog.dev/kalam/query/session/forward"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/session/prepare"
	"kalamlog.dev/kalam/query/view/maintain"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/scratch"
	"kalamlog.dev/kalam/query/write/txbudget"
)

// Options configures an Engine. Zero means default.
type Options struct {
	Log          *log.Log                   // required
	Materializer *materializer.Materializer // required
	Writer       *materializer.Writer       // required
	// Scheduler makes long statements take turns; nil: they never wait.
	Scheduler *admission.Scheduler
	// for generated ids; one generator a node, default that of node 1
	IDs *drafting.IDs
	// may be set later by SetJobs, if the flusher is made after the engine
	Jobs admin.Jobs
	// required: data files' paths are relative to it
	DataDir string
	// gets data files that are not in DataDir yet; default they always are
	EnsureFiles func(ctx context.Context, files []manifest.File) error
	// by another node's copy; default there is no other node
	ReplaceFile func(ctx context.Context, damaged manifest.File) error
	// reads data files in storages; nil: there are none
	Remote admin.Remote
	// is told who acts for whom; nil: nobody is
	Audit *audit.Log
	// default the machine's
	Clock  clock.Clock
	Logger *slog.Logger // default discards
	// metrics kalam_query_*; nil: none
	Registerer prometheus.Registerer
	// of the plan cache, default 1000
	MaxPlans int
	// tables that a session remembers, default 100
	MaxRegistrations int
	// how long it remembers one that is not used, default 30 minutes
	RegistrationTTL time.Duration
	// of a request's statements together, default none
	StatementTimeout time.Duration
	// SlowStatement is the duration from which a statement is logged; default never.
	SlowStatement time.Duration
	// MaxTransactions limits the interactive transactions of each user; default no limit.
	MaxTransactions int
	// TransactionMemory is the budget of all interactive transactions; default no limit.
	TransactionMemory size.Bytes
	// RequestMemory counts the rows that other writes find; default no limit.
	RequestMemory *admission.MemoryBudget
	// SpillRows is the number of rows above which a transaction moves to disk; default only if it does
	// not fit into one log entry or into memory.
	SpillRows int
	// IdleTransaction is the time after which an idle transaction is rolled back; default never.
	IdleTransaction time.Duration
	// LockPeers reaches the other nodes; nil: there are none.
	LockPeers lock.Peers
	// SequencePeers does the same for sequences.
	SequencePeers sequence.Peers
	// SQLPeers does the same for forwarded statements.
	SQLPeers forward.Peers
	// Placement tells where statements can run; default that of Log.
	Placement forward.Placement
	// BeforeStatement lets a test delay or refuse a statement in Kalam's dialect. It may be nil.
	BeforeStatement func(sql string) error
	// SmallTable is the number of rows up to which a table is scanned without DuckDB; default none.
	SmallTable int
	// DuckDB's, default GOMAXPROCS
	Threads int
	// see duck.Options
	TailRows int
	// why DuckDB should spill no more to DataDir, nil if there is room; default: there always is
	Room func() error
	// DuckDB's, default "1GB"
	MemoryLimit string
	// of what DuckDB puts to DataDir for all queries together, default none
	SpillLimit string
	// of each query; none: what all share
	PerQuery Quota
	// queries in DuckDB at once, others wait; default 64
	MaxConcurrent int
	Settings      []Setting // of system.settings
	// of system.storages; called for each query of it
	Storages func() []Storage
	// of system.subscriptions; likewise
	Subscriptions func() []Subscription
	// Admission has the rows of system.slowdowns. It may be nil.
	Admission *admission.Monitor
	// of CREATE TABLE, default catalog.DefaultPartitions
	DefaultPartitions int
	// PlaceBySchema puts the new tables of a schema into one Raft group. Otherwise they are spread.
	PlaceBySchema bool
	// KeepHiddenKey makes ADD PRIMARY KEY add only a constraint.
	KeepHiddenKey bool
	// Undo configures UNDROP. By default, drops are final.
	Undo undo.Options
	// DefaultHistory is the history of new tables; default unlimited.
	DefaultHistory limit.Duration
	// DefaultRetention is the age limit of tables that have none of their own.
	DefaultRetention limit.Duration
	// why a table cannot have it; default it can have any
	CheckSharding func(strategy string) error
	// CheckOwnPassword can reject a password that a user who is not an administrator sets. The
	// password is empty for NULL. The function may be nil.
	CheckOwnPassword func(caller *identity.Caller, password string) error
	// SignupRole is granted to the users who sign up, which makes them end users. It may be empty.
	SignupRole string
	// LimitsOf returns the limits for the triggers of Write and WriteAll. It may be nil.
	LimitsOf func(*identity.Caller) rights.Limits
	// CheckForeignName can reject a name without an account in EXECUTE AS USER. It may be nil.
	CheckForeignName func(name string) error
	// converts a payload of the schema registry to JSON; nil: there is no registry
	DecodePayload func(ctx context.Context, payload []byte) ([]byte, error)
}

func (o *Options) setDefaults() {
	if o.IDs == nil {
		o.IDs = drafting.NewIDs(1)
	}
	if o.Clock == nil {
		o.Clock = clock.System{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.MaxPlans <= 0 {
		o.MaxPlans = 1000
	}
	if o.MaxRegistrations <= 0 {
		o.MaxRegistrations = 100
	}
	if o.RegistrationTTL <= 0 {
		o.RegistrationTTL = 30 * time.Minute
	}
	if o.DefaultPartitions <= 0 {
		o.DefaultPartitions = catalog.DefaultPartitions
	}
}

func (o *Options) validate() error {
	var errs []error
	for name, missing := range map[string]bool{
		"Log": o.Log == nil, "Materializer": o.Materializer == nil, "Writer": o.Writer == nil, "DataDir": o.DataDir == "",
	} {
		if missing {
			errs = append(errs, errors.New("query: Options."+name+" is required"))
		}
	}
	return errors.Join(errs...)
}

// Engine runs statements. It is safe for concurrent use.
type Engine struct {
	Options
	reads         *read.Engine
	writes        *write.Engine
	definitions   *define.Engine
	descriptions  *describe.Engine
	sessions      *cache.Sessions
	policies      *policy.Engine
	sqlSessions   *session.Manager
	admin         *admin.Engine
	topics        *topic.Engine
	postgres      *pgdriver.Driver
	routines      *routine.Runner
	prepared      *prepare.Engine
	earlier       recaller
	router        *forward.Router
	statements    *prometheus.CounterVec // by the way they took
	unflushed     *prometheus.CounterVec // changes, by when they were read
	restarts      *restart.Loop
	translations  cache.Counts
	budget        *txbudget.Budget
	activity      *activity.Tracker
	stopLocks     func()
	stopAsking    func() // other nodes about their views
	stopLarge     func()
	stopSchedules func()
	stopViews     func()
	sequences     *sequence.Service
	connectors    Connectors
	positions     *atleast.Waiter
	draining      atomic.Bool
	closing       sync.Once
	closed        error
}

// New starts the engine. Close it before the log.
func New(o Options) (*Engine, error) {
	o.setDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	disk := scratch.Disk{Dir: filepath.Join(o.DataDir, "tmp", "transactions"), Room: o.Room}
	if err := errors.Join(os.RemoveAll(duck.TempDir(o.DataDir)), os.RemoveAll(disk.Dir)); err != nil {
		return nil, fmt.Errorf("clear temporary files: %w", err)
	}
	e := &Engine{Options: o, sessions: cache.NewSessions(o.MaxRegistrations, o.RegistrationTTL), policies: policy.New(o.Materializer, o.Log, o.Clock)}
	e.activity = &activity.Tracker{Clock: o.Clock, Logger: o.Logger, Slow: o.SlowStatement}
	e.positions = atleast.New(o.Log, o.Materializer)
	e.budget = txbudget.New(o.TransactionMemory)
	f := metric.New(o.Registerer, "kalam_query_")
	e.statements = f.Counters("statements_total", "Statements run, by the way they took.", "way")
	e.unflushed = f.Counters("unflushed_changes_total", "Changes that were read from the log into memory before they were flushed: ahead of queries, or because a query waited for them.", "read")
	restarts := f.Counters("restarts_total", "Statements and transactions that started again, by reason.", "reason")
	e.restarts = &restart.Loop{Clock: o.Clock, Count: func(r restart.Reason) { restarts.WithLabelValues(string(r)).Inc() }}
	system := describe.System{
		Log: o.Log, Materializer: o.Materializer, Logger: o.Logger, Sessions: e.sessions, Settings: o.Settings, Storages: o.Storages, Subscriptions: o.Subscriptions, Caches: e.caches,
		Admission: o.Admission,
		Clock:     o.Clock, Activity: e.activity,
	}
	var err error
	e.reads, err = read.New(read.Options{
		Log: o.Log, Materializer: o.Materializer, Clock: o.Clock, Logger: o.Logger, MaxPlans: o.MaxPlans, PerQuery: o.PerQuery,
		Tables:     func() []*duck.Computed { return append(system.Tables(), pgcatalog.Tables()...) },
		Statements: e.statements, Policies: e.policies, SmallTable: o.SmallTable,
		Duck: duck.Options{
			DataDir: o.DataDir, Threads: o.Threads, MemoryLimit: o.MemoryLimit, SpillLimit: o.SpillLimit, MaxConnections: o.MaxConcurrent, TailRows: o.TailRows,
			Room: o.Room, Ensure: o.EnsureFiles, Replace: o.ReplaceFile, Remote: o.Remote, Batched: e.countBatched, Monitor: o.Admission,
		},
	})
	if err != nil {
		return nil, err
	}
	e.register(f)
	e.stopLarge = o.Writer.WatchLarge()
	e.stopLocks = o.Materializer.StartLocks(o.Log, o.Writer, o.LockPeers)
	e.sequences = sequence.New(sequence.Options{Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Clock: o.Clock, Peers: o.SequencePeers})
	o.IDs.Counters, o.IDs.Keys = e.sequences, o.Materializer
	e.writes = write.New(write.Options{
		Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Reads: e.reads, Policies: e.policies, Statements: e.statements,
		Sequences: e.sequences, Budget: e.budget, Memory: o.RequestMemory, Disk: disk, SpillRows: o.SpillRows, Bus: notify.NewBus(o.Log, o.Materializer, o.Registerer),
	})
	e.descriptions = &describe.Engine{Log: o.Log, Sequences: e.sequences, Materializer: o.Materializer, Reads: e.reads}
	e.descriptions.ServeSizes()
	e.stopAsking = o.Materializer.Readiness().Connect(o.Log.Placement())
	e.definitions = define.New(define.Options{
		Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Reads: e.reads, Writes: e.writes, IDs: o.IDs, Clock: o.Clock, Logger: o.Logger,
		Partitions: o.DefaultPartitions, History: o.DefaultHistory, Retention: o.DefaultRetention,
		CheckSharding: o.CheckSharding, CheckOwnPassword: o.CheckOwnPassword,
		PlaceBySchema: o.PlaceBySchema, KeepHiddenKey: o.KeepHiddenKey, Undo: o.Undo,
		IsEndUser:   func(c *identity.Caller) bool { return e.sqlSessions.IsEndUser(c) }, // connect sets sqlSessions
		Translation: func(c *call.Call) (pgsql.Options, func() error) { return e.postgres.DefinitionOptions(c) },
	})
	e.connect()
	e.routines = routine.New(e.postgres, f)
	e.postgres.Do = e.routines.Do
	e.router = forwarding{e}.start(f)
	e.stopViews = maintain.Start(maintain.Options{
		Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Reads: e.reads, IDs: o.IDs, Clock: o.Clock, Logger: o.Logger, Decode: o.DecodePayload,
	})
	e.stopSchedules = schedule.Start(schedule.Options{
		Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Clock: o.Clock, Logger: o.Logger, Registerer: o.Registerer, Execute: e.runScheduled,
	})
	policy.WarnOfLegacy(o.Materializer.Catalog(), o.Logger)
	routinedef.WarnOfLegacy(o.Materializer.Catalog(), o.Logger)
	if o.Jobs != nil {
		e.SetJobs(o.Jobs)
	}
	return e, nil
}

// connect creates the parts of the engine that have nothing to start or close.
func (e *Engine) connect() {
	e.sqlSessions = &session.Manager{
		Log: e.Log, Materializer: e.Materializer, Clock: e.Clock, Writes: e.writes, Definitions: e.definitions,
		Activity: e.activity, Run: e.run, MaxTransactions: e.MaxTransactions, IdleTransaction: e.IdleTransaction, SignupRole: e.SignupRole,
	}
	e.earlier = recaller{e.Log, e.Materializer, e.Writer, e.writes}
	e.admin = &admin.Engine{Log: e.Log, Materializer: e.Materializer, Writer: e.Writer, Clock: e.Clock, Audit: e.Audit, Remote: e.Remote}
	e.topics = &topic.Engine{Reads: e.reads, Definitions: e.definitions}
	e.postgres = &pgdriver.Driver{
		Log: e.Log, Materializer: e.Materializer, Writer: e.Writer, Clock: e.Clock, Sessions: e.sqlSessions, Policies: e.policies,
		Writes: e.writes, Definitions: e.definitions, Engine: translated{e}, NoteRefusal: e.noteRefusal,
		Reads: e.reads, Descriptions: e.descriptions, Sequences: e.sequences, Activity: e.activity, DefaultPartitions: e.DefaultPartitions,
		Started: clock.Micros(e.Clock), Lookups: &e.translations,
	}
	e.reads.LocalView = e.postgres.LocalView
	e.prepared = &prepare.Engine{Log: e.Log, Materializer: e.Materializer, Policies: e.policies, Reads: e.reads, Writes: e.writes, Columns: e.columns}
}

// SetJobs sets the flusher that runs FLUSH TABLE and KILL JOB.
func (e *Engine) SetJobs(j admin.Jobs) { e.admin.SetJobs(j) }

// Policies tells which rows of a table a caller may see and write.
func (e *Engine) Policies() *policy.Engine { return e.policies }

// Write writes rows for the caller of ctx as the row policies of their tables allow it. It does what
// materializer.Writer.Write does for callers who are not subject to policies.
func (e *Engine) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return materializer.WriteReceipt{}, problem.New(problem.Forbidden, "the request has no caller")
	}
	if e.hasTriggers(b) {
		return e.writeTriggered(ctx, caller, b)
	}
	receipt, err := e.policies.Write(ctx, e.Writer, caller, b, policy.Kind{CatchUp: e.policies.CatchUpFor(b)}, clock.Micros(e.Clock))
	if errors.Is(err, materializer.ErrTriggers) && b.Propose.Queued == nil { // otherwise later writes may have overtaken it
		return e.writeTriggered(ctx, caller, b)
	}
	return receipt, rejection.Redact(e.Materializer.Catalog(), caller, b, err)
}

// WriteAll does for batches of one table what Write does for one batch, and
// materializer.Writer.WriteAll for callers who are not subject to policies.
func (e *Engine) WriteAll(ctx context.Context, batches []*mutation.Batch, o log.ProposeOptions) ([]materializer.Written, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return nil, problem.New(problem.Forbidden, "the request has no caller")
	}
	if slices.ContainsFunc(batches, e.hasTriggers) {
		all := make([]materializer.Written, len(batches))
		for i, b := range batches {
			all[i].Receipt, all[i].Err = e.writeTriggered(ctx, caller, b)
		}
		return all, nil
	}
	all := e.policies.WriteAll(ctx, e.Writer, caller, batches, o, clock.Micros(e.Clock))
	for i := range all {
		all[i].Err = rejection.Redact(e.Materializer.Catalog(), caller, batches[i], all[i].Err)
	}
	return all, nil
}

// NewSession begins a session. Close it when the client has gone.
func (e *Engine) NewSession() *ClientSession { return e.sessions.Open(clock.Micros(e.Clock)) }

// Close waits for the queries that run and frees the engine. It is idempotent.
func (e *Engine) Close() error {
	e.closing.Do(func() {
		e.stopSchedules()
		e.router.Close()
		e.sequences.Close()
		e.stopLocks()
		e.stopAsking()
		e.stopLarge()
		e.stopViews()
		e.definitions.Close()
		e.closed = e.reads.Close()
	})
	return e.closed
}

// CheckCaller returns an error if the token or user by which a caller has signed in is gone or
// demoted. A request may be long, and a node may have applied that only after it arrived.
func (e *Engine) CheckCaller(caller *identity.Caller) error {
	return e.policies.Confirm(caller)
}

// Erase removes old rows of the selected tables from DuckDB and its temporary files. It waits for the
// running queries.
func (e *Engine) Erase(ctx context.Context, selects func(log.TableID) bool) error {
	return e.reads.Erase(ctx, selects)
}

// Disk returns the place for the temporary files of requests.
func (e *Engine) Disk() scratch.Disk { return e.writes.Disk }
