package duck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/cgo"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Catalog is the name of the attached database in which Kalam creates all its schemas.
const Catalog = "kalam"

// Internal is the schema of the mirrors' tables and views. No namespace can have this name.
const Internal = "_kalam"

// Options configures a DB. Zero means default.
type Options struct {
	DataDir        string // required; statements can read files of this directory only
	Threads        int    // default GOMAXPROCS
	MemoryLimit    string // memory of all queries together, default "1GB"
	SpillLimit     string // size of all temporary files, default 90% of the free disk space
	MaxConnections int    // connections that Conn lends at once, default 64
	// TailRows is how many changes of a table that are not flushed are kept as rows of a DuckDB
	// table, to which adding a few is cheap. With as many or more they go into batches. Default
	// 8,192.
	TailRows int

	// Batched is told of changes that were read from the log into batches: ahead, or because a query
	// needed them. By default nobody is.
	Batched func(ahead bool, changes int)
	// Ensure blocks until the given data files of a manifest are in DataDir. By default they are
	// expected to be there.
	Ensure func(ctx context.Context, files []manifest.File) error
	// Replace replaces a damaged data file by another node's copy. By default it fails, as there is
	// no other node.
	Replace func(ctx context.Context, damaged manifest.File) error
	// Remote provides the data files in object stores. By default there are none.
	Remote Remote
	// Room returns why DuckDB should not write more temporary files to DataDir, or nil if there is
	// room. By default there always is.
	Room func() error
	// Monitor records the waits for connections. It may be nil.
	Monitor *admission.Monitor
}

func (o *Options) ensureDefaults() {
	if o.Threads <= 0 {
		o.Threads = runtime.GOMAXPROCS(0)
	}
	o.MemoryLimit = cmp.Or(o.MemoryLimit, "1GB")
	if o.TailRows <= 0 {
		o.TailRows = 8 << 10
	}
	if o.MaxConnections <= 0 {
		o.MaxConnections = 64
	}
	if o.Batched == nil {
		o.Batched = func(bool, int) {}
	}
	if o.Ensure == nil {
		o.Ensure = func(context.Context, []manifest.File) error { return nil }
	}
	if o.Replace == nil {
		o.Replace = func(context.Context, manifest.File) error { return errors.New("there is no other node") }
	}
}

// DB is an in-memory DuckDB database. It is safe for concurrent use.
type DB struct {
	dir      string // absolute data directory
	tmp      string // directory of temporary files, removed by Close
	memory   int64  // memory limit in bytes
	threads  int    // Options.Threads
	tailRows int    // Options.TailRows
	slots    *admission.Gate
	shares   *share.Gate // of slots, and of the memory of cells
	dead     *deadSets
	batches  *batches
	self     cgo.Handle // by which DuckDB's casts find this DB
	cells    *cells     // nil if this DB is itself a cell
	quota    Quota      // limits of this DB if it is a cell
	account  account
	enums    enumTypes

	batched func(ahead bool, changes int)
	ensure  func(context.Context, []manifest.File) error
	replace func(context.Context, manifest.File) error
	remote  Remote

	broken atomic.Bool

	mu struct {
		sync.Mutex
		db      capi.Database
		idle    []*Conn
		lent    int             // connections that are in use
		readers map[*Conn]int64 // those of them that Conn has returned, with account.objects at that time
		lends   uint64          // number of connections that Conn has returned so far
		closed  bool
	}
	returned *sync.Cond // uses mu; signals that lent has decreased

	endGuard func() // ends guardSpill and waits for it
}

// ErrClosed reports use of a DB after Close.
var ErrClosed = errors.New("duck: closed")

// Open opens a database. Its statements can reach neither the network nor files outside of
// o.DataDir, and they cannot change these settings. Temporary files go to TempDir(o.DataDir).
func Open(o Options) (*DB, error) {
	o.ensureDefaults()
	memory, err := size.Parse(o.MemoryLimit)
	if err != nil {
		return nil, fmt.Errorf("read memory limit: %w", err)
	}
	dead := newDeadSets()
	d, err := openIn(TempDir(o.DataDir), o, dead, newBatches(int64(memory)/batchShare))
	if err != nil {
		dead.free()
		return nil, err
	}
	d.cells = newCells(d, o)
	if o.Room != nil {
		d.startGuard(o.Room)
	}
	return d, nil
}

// openIn opens a database that keeps its temporary files in a new directory under parent. Its views
// can use the sets in dead and the lists of batches.
func openIn(parent string, o Options, dead *deadSets, batches *batches) (*DB, error) {
	dir, err := filepath.Abs(o.DataDir)
	if err != nil {
		return nil, fmt.Errorf("resolve data directory: %w", err)
	}
	memory, err := size.Parse(o.MemoryLimit)
	if err != nil {
		return nil, fmt.Errorf("read memory limit: %w", err)
	}
	if err := os.MkdirAll(parent, 0o750); err != nil {
		return nil, fmt.Errorf("create temporary directory: %w", err)
	}
	tmp, err := os.MkdirTemp(parent, "db-")
	if err != nil {
		return nil, fmt.Errorf("create temporary directory: %w", err)
	}
	if tmp, err = filepath.Abs(tmp); err != nil {
		return nil, fmt.Errorf("resolve temporary directory: %w", err)
	}
	d := &DB{dir: dir, tmp: tmp, memory: int64(memory), threads: o.Threads, tailRows: o.TailRows, dead: dead, batches: batches, endGuard: func() {}, batched: o.Batched, ensure: o.Ensure, replace: o.Replace, remote: o.Remote}
	d.slots = admission.NewGate(admission.GateOptions{
		Limit: int64(o.MaxConnections), Cause: admission.Cause{Resource: admission.Processors, Subject: "connections to DuckDB"}, Monitor: o.Monitor,
	})
	d.shares = share.NewGate(o.MaxConnections / userShare)
	d.mu.readers = map[*Conn]int64{}
	d.enums.names = map[string]bool{}
	d.self = cgo.NewHandle(d)
	d.returned = sync.NewCond(&d.mu)
	if err := d.open(o); err != nil {
		_ = os.Remove(tmp)
		d.self.Delete()
		return nil, fmt.Errorf("open duckdb: %w", err)
	}
	if err := d.lockDown(tmp, o.SpillLimit); err != nil {
		return nil, errors.Join(fmt.Errorf("configure duckdb: %w", err), d.Close())
	}
	return d, nil
}

func (d *DB) startGuard(room func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	var guard sync.WaitGroup
	guard.Go(func() { d.guardSpill(ctx, room) })
	d.endGuard = func() {
		cancel()
		guard.Wait()
	}
}

// TempDir returns the directory of temporary files for a data directory. A process that is killed
// leaves files there, so the owner of the data directory may remove TempDir before the first Open.
func TempDir(dataDir string) string { return filepath.Join(dataDir, "tmp", "duckdb") }

// Broken reports whether DuckDB has failed with an internal error, after which it refuses all
// further statements. The owner should then open another DB.
func (d *DB) Broken() bool { return d.broken.Load() }

// Fail makes Broken report true, as after an internal error of DuckDB. It is for tests: no query is
// known that causes such an error.
func (d *DB) Fail() { d.broken.Store(true) }

func (d *DB) open(o Options) error {
	var config capi.Config
	if capi.CreateConfig(&config) == capi.StateError {
		return errors.New("create configuration")
	}
	defer capi.DestroyConfig(&config)
	for _, kv := range [][2]string{
		{"threads", strconv.Itoa(o.Threads)},
		{"memory_limit", o.MemoryLimit},
		{"errors_as_json", "true"},
		{"allocator_background_threads", "true"}, // they give freed memory back while no query runs
		{"immediate_transaction_mode", "true"},
		{"autoinstall_known_extensions", "false"},
		{"autoload_known_extensions", "false"},
		{"allow_community_extensions", "false"},
		{"allow_unsigned_extensions", "false"},
	} {
		if capi.SetConfig(config, kv[0], kv[1]) == capi.StateError {
			return fmt.Errorf("set option %s", kv[0])
		}
	}
	return d.openReadingDates(config)
}

// lockDown makes the settings that need a statement, creates the macros, and then forbids every
// further change of settings.
func (d *DB) lockDown(tmp, spillLimit string) error {
	c, err := d.Conn(context.Background())
	if err != nil {
		return err
	}
	defer d.Release(c)
	if err := errors.Join(d.boundHeap(c), d.dead.register(c), registerSeen(c), d.registerBatches(c), registerRichTypes(c)); err != nil {
		return err
	}
	if spillLimit == "" {
		spillLimit = "90% of available disk space" // DuckDB's default
	}
	now := "getvariable('" + nowVariable + "')::TIMESTAMPTZ"
	for _, sql := range []string{
		"SET temp_directory = " + sqlquote.String(tmp),
		"SET max_temp_directory_size = " + sqlquote.String(spillLimit),
		"SET GLOBAL TimeZone = 'UTC'",
		"SET GLOBAL error_on_division_by_zero = false",            // n % 0 is NULL, as package expr has it
		"SET disabled_optimizers = 'aggregate_function_rewriter'", // it rounds avg differently without GROUP BY
		"SET GLOBAL lambda_syntax = 'ENABLE_SINGLE_ARROW'",
		"SET allowed_directories = [" + sqlquote.String(d.dir) + "]",
		"SET enable_external_access = false",
		"ATTACH ':memory:' AS " + Catalog,
		"CREATE SCHEMA " + Catalog + "." + Internal,
		"CREATE MACRO current_user_id() AS getvariable('" + idVariable + "')",
		"CREATE MACRO pg_current_user() AS getvariable('" + userVariable + "')",
		// DuckDB's own current_user() always returns duckdb.
		"CREATE MACRO current_user() AS getvariable('" + userVariable + "')",
		"CREATE MACRO session_user() AS getvariable('" + sessionUserVariable + "')",
		"CREATE MACRO pg_session_user() AS getvariable('" + sessionUserVariable + "')",
		"CREATE MACRO \"user\"() AS getvariable('" + userVariable + "')",
		"CREATE MACRO current_role() AS getvariable('" + roleVariable + "')",
		jwtMacro(),
		settingMacro(),
		hostMacro,
		richMacros,
		distanceMacros(),
		quantifierMacros(),
		"CREATE MACRO uuid_v7() AS uuidv7()",
		// DuckDB's own read the machine's clock, when the transaction begins.
		"CREATE MACRO now() AS " + now,
		"CREATE MACRO get_current_timestamp() AS " + now,
		"CREATE MACRO transaction_timestamp() AS " + now,
		"CREATE MACRO current_localtimestamp() AS " + now + "::TIMESTAMP",
		"CREATE MACRO current_date() AS " + now + "::DATE",
		"CREATE MACRO today() AS " + now + "::DATE",
		"CREATE MACRO get_current_time() AS " + now + "::TIMETZ",
		"CREATE MACRO current_localtime() AS " + now + "::TIMESTAMP::TIME",
		"CREATE MACRO ago(i) AS " + now + " - i::INTERVAL",
		"CREATE MACRO age(x) AS system.main.age(" + now + "::DATE::TIMESTAMP, x::TIMESTAMP), (a, b) AS system.main.age(a, b)",
		`CREATE MACRO "@->"(a, b) AS json_extract(a, b)`, // j->'a' that binds as in PostgreSQL
		// This is expr.JoinBytes. An overloaded macro binds its arguments twice, which would be
		// exponential in a chain, so they are passed through a lambda.
		`CREATE MACRO kalam_join(a BLOB, b BLOB) AS a || b, (a BLOB, b) AS a || b::VARCHAR::BLOB,
			(a, b BLOB) AS a::VARCHAR::BLOB || b, (a VARCHAR, b VARCHAR) AS a || b, (a, b) AS a || b`,
		`CREATE MACRO "@||"(a, b) AS list_transform([struct_pack(l := a, r := b)], lambda kalam_pair: kalam_join(kalam_pair.l, kalam_pair.r))[1]`,
		strict("sqrt", "x", "x < 0", "square root of a negative number"),
		strict("ln", "x", "x <= 0", "logarithm of a number that is not positive"),
		strict("log2", "x", "x <= 0", "logarithm of a number that is not positive"),
		strict("log10", "x", "x <= 0", "logarithm of a number that is not positive"),
		strict("log", "x", "x <= 0", "logarithm of a number that is not positive") + ", " +
			strings.TrimPrefix(strict("log", "b, x", "x <= 0 OR b <= 0", "logarithm of a number that is not positive"), "CREATE MACRO log"),
		"SET parquet_metadata_cache = true",
		// exactTexts prepares variants of a query that may not bind.
		"SET GLOBAL default_transaction_invalidation_policy = 'SYNTACTIC_ERRORS_DO_NOT_INVALIDATE'",
		"SET lock_configuration = true",
	} {
		if err := c.Exec(context.Background(), sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	return nil
}

// strict returns a statement that makes a function fail for arguments for which it is undefined, as
// PostgreSQL does. DuckDB's own function returns NaN or an infinity. A cast causes the failure,
// because try() and policies cannot contain a call of error().
func strict(function, parameters, undefined, what string) string {
	call := "system.main." + function + "(" + parameters + ")"
	return "CREATE MACRO " + function + "(" + parameters + ") AS CASE WHEN NOT isfinite(" + call + ") AND (" + undefined + ") THEN " +
		sqlquote.String("there is no "+what) + "::DOUBLE ELSE " + call + " END"
}

// Dir returns the absolute data directory.
func (d *DB) Dir() string { return d.dir }

// Conn returns a connection that is not in use. It blocks while Options.MaxConnections are in use,
// and users then take turns. The caller must give the connection back with Release.
func (d *DB) Conn(ctx context.Context) (*Conn, error) {
	slotted := nestingOf(ctx) == 0
	if slotted && d.slots.Acquire(ctx, 1) != nil {
		return nil, ctx.Err()
	}
	c, err := d.take()
	if err != nil {
		d.freeSlot(slotted)
		return nil, err
	}
	c.slotted = slotted
	d.mu.Lock()
	defer d.mu.Unlock()
	c.cut.Store(nil)
	d.mu.readers[c] = c.db.account.objects()
	d.boundObjects()
	d.mu.lends++
	return c, nil
}

func (d *DB) take() (*Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.closed {
		return nil, ErrClosed
	}
	if n := len(d.mu.idle); n > 0 {
		c := d.mu.idle[n-1]
		d.mu.idle = d.mu.idle[:n-1]
		d.mu.lent++
		return c, nil
	}
	c := &Conn{db: d}
	if capi.Connect(d.mu.db, &c.conn) == capi.StateError {
		return nil, errors.New("duck: connect")
	}
	c.overdue = newFlag()
	d.mu.lent++
	return c, nil
}

// Release takes back a connection that Conn has returned, and rolls back its transaction if one is
// open. If the rollback fails the connection is closed.
func (d *DB) Release(c *Conn) {
	defer d.freeSlot(c.slotted)
	d.put(c)
}

func (d *DB) freeSlot(taken bool) {
	if taken {
		d.slots.Release(1)
	}
}

func (d *DB) put(c *Conn) {
	usable := !c.inTx || c.Rollback() == nil
	d.mu.Lock()
	defer d.mu.Unlock()
	if usable && !d.mu.closed {
		d.mu.idle = append(d.mu.idle, c)
	} else {
		c.disconnect()
	}
	d.mu.lent--
	delete(d.mu.readers, c)
	d.boundObjects()
	d.returned.Broadcast()
}

// maintain calls f with a connection that does not count towards Options.MaxConnections, so that
// work on the mirrors does not wait for slow readers.
func (d *DB) maintain(f func(c *Conn) error) error {
	c, err := d.take()
	if err != nil {
		return err
	}
	defer d.put(c)
	return f(c)
}

// SyntaxTree returns DuckDB's syntax tree of a query as JSON. If DuckDB cannot parse the query, the
// JSON describes the error. SyntaxTree does not run the query and does not wait for a connection.
func (d *DB) SyntaxTree(ctx context.Context, sql string) (tree string, err error) {
	err = d.maintain(func(c *Conn) error {
		tree, err = c.Text(ctx, "SELECT json_serialize_sql($1::VARCHAR)", datum.TextOf(sql))
		return err
	})
	return tree, err
}

// Close waits until all connections have been released and closes the database. It is idempotent.
func (d *DB) Close() error {
	err := d.close()
	d.endGuard()
	return err
}

func (d *DB) close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.closed {
		return nil
	}
	d.mu.closed = true
	for d.mu.lent > 0 {
		d.returned.Wait()
	}
	for _, c := range d.mu.idle {
		c.disconnect()
	}
	d.mu.idle = nil
	var err error
	if d.cells != nil {
		err = d.cells.close()
		defer d.dead.free()
		defer d.batches.free()
	}
	d.account.close()
	capi.Close(&d.mu.db)
	d.self.Delete()
	if failed := os.RemoveAll(d.tmp); failed != nil {
		return errors.Join(err, fmt.Errorf("remove temporary files: %w", failed))
	}
	return err
}

// adopt counts the connection of a cell among the connections in use: Close waits for it, and
// interruptAll interrupts it.
func (d *DB) adopt(c *Conn) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.closed {
		return ErrClosed
	}
	d.mu.lent++
	d.mu.readers[c] = c.db.account.objects()
	return nil
}

// disown undoes adopt.
func (d *DB) disown(c *Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.lent--
	delete(d.mu.readers, c)
	d.returned.Broadcast()
}
