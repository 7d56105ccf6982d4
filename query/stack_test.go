package query

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// fixedClock stands still, so that transcripts do not change.
type fixedClock struct{}

func (fixedClock) Now() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// stack is log, state and engine in a folder of the test's.
type stack struct {
	remote bool // data files count as remote
	testing.TB
	dir      string
	fs       vfs.FS // nil: that of the operating system
	log      *log.Log
	state    *materializer.Materializer
	writer   *materializer.Writer
	small    bool                    // engines that are opened take one thread, and two partitions a table
	memory   string                  // and so much memory, default 512MB
	plans    int                     // and keep so many plans, default as many as servers
	tail     int                     // and put as many changes that are not flushed into batches, default as many as servers
	requests *admission.MemoryBudget // and this budget for their requests
	*Engine

	version     feature.Version // with which the log is opened
	features    *feature.State
	sharedClock clock.Clock // of the log and the engine; default that of the system, and fixedClock
}

func openStack(t testing.TB) *stack {
	t.Helper()
	return openGroups(t, 1)
}

// openGroups opens a stack whose tables are spread over so many Raft groups.
func openGroups(t testing.TB, groups int) *stack {
	t.Helper()
	return openOn(t, groups, nil)
}

// openOn is like openGroups with the log and the state on fs.
func openOn(t testing.TB, groups int, fs vfs.FS) *stack {
	t.Helper()
	return openAt(t, groups, fs, feature.Latest)
}

// openAt opens a stack whose cluster has a feature version.
func openAt(t testing.TB, groups int, fs vfs.FS, v feature.Version) *stack {
	t.Helper()
	return (&stack{TB: t, dir: t.TempDir(), fs: fs, version: v}).start(groups)
}

func (s *stack) start(groups int) *stack {
	s.Helper()
	s.openLog(groups)
	s.grant(rights.Everybody, catalog.DefaultNamespace, ordinary)
	s.openEngine()
	s.Cleanup(func() {
		s.must(s.Close())
		s.must(s.log.Close())
	})
	return s
}

func (s *stack) openLog(groups int) {
	s.Helper()
	quiet := slog.New(slog.DiscardHandler)
	s.features = feature.NewState(feature.Options{})
	s.must(s.features.Activate(s.version))
	o := materializer.Options{Backend: s.opener("state"), Features: s.features}
	for i := 2; i <= groups; i++ {
		o.Others = append(o.Others, s.opener(fmt.Sprint("state", i)))
	}
	var err error
	s.state, err = materializer.New(o)
	s.must(err)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	options := log.Options{Dir: s.dir, FS: s.fs, Fold: s.state, Others: s.state.Others(), Logger: quiet, Clock: s.sharedClock}
	if _, ok := s.fs.(*vfs.MemFS); ok { // crash copies the state before the Raft log, so no checkpoint may come between
		options.CheckpointInterval = time.Hour
	}
	s.log, err = log.Open(ctx, options)
	s.must(err)
	s.writer = s.state.Writer(s.log)
}

// ordinary is what the callers of as may do in the default schema.
const ordinary = identity.OnTables &^ (identity.Own | identity.History)

// grant gives a role rights on a schema.
func (s *stack) grant(role, schema string, a identity.Access) {
	s.Helper()
	row, err := (&rights.Grant{Role: role, Schema: schema, Access: a, By: rights.Root}).Row()
	s.must(err)
	m, err := s.state.Catalog().TableByID(catalog.SystemGrants).RowMutation(mutation.Upsert, row)
	s.must(err)
	_, err = s.writer.Write(context.Background(), &mutation.Batch{Mutations: []mutation.Mutation{m}})
	s.must(err)
}

func (s *stack) opener(folder string) materializer.Opener {
	return func(beforeDurable func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(s.dir, folder), FS: s.fs, BeforeDurable: beforeDurable})
	}
}

// openEngine starts an engine that has read nothing yet.
func (s *stack) openEngine() {
	s.Helper()
	var err error
	o := Options{
		Log: s.log, Materializer: s.state, Writer: s.writer, DataDir: s.dir, Clock: fixedClock{}, Threads: 2, MemoryLimit: "512MB",
		Settings: []Setting{{Name: "limits.query_threads", Value: "2"}},
	}
	if s.sharedClock != nil {
		o.Clock = s.sharedClock
	}
	if s.memory != "" {
		o.MemoryLimit = s.memory
	}
	o.MaxPlans, o.TailRows, o.RequestMemory = s.plans, s.tail, s.requests
	if s.remote {
		o.Remote = &linkedRemote{dir: s.dir, pins: map[string]int{}}
	}
	if s.small {
		o.Threads, o.DefaultPartitions = 1, 2
	}
	s.Engine, err = New(o)
	s.must(err)
}

func (s *stack) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// as returns a context with a caller.
func as(name string) context.Context {
	if name == "" || name == "root" {
		return identity.NewContext(context.Background(), identity.Root)
	}
	return identity.NewContext(context.Background(), identity.Caller{Name: name})
}

// reply collects what a statement gave.
type reply struct {
	columns []Column
	rows    [][]string
	summary Summary
}

// collect is a Sink of replies.
type collect struct{ results []reply }

func (c *collect) Begin(columns []Column) error {
	c.results = append(c.results, reply{columns: columns})
	return nil
}

func (c *collect) Row(values []datum.Value) error {
	row := make([]string, len(values))
	for i, v := range values {
		row[i] = v.String()
	}
	r := &c.results[len(c.results)-1]
	r.rows = append(r.rows, row)
	return nil
}

func (c *collect) End(s Summary) error {
	c.results[len(c.results)-1].summary = s
	return nil
}

// run runs a request as root and returns the results.
func (s *stack) run(sql string, params ...datum.Value) ([]reply, error) {
	var c collect
	err := s.Run(as("root"), Request{SQL: sql, Params: params}, &c)
	return c.results, err
}

// exec runs statements that must not fail and returns the last result.
func (s *stack) exec(sql string, params ...datum.Value) reply {
	s.Helper()
	results, err := s.run(sql, params...)
	if err != nil {
		s.Fatalf("%s: %v", sql, err)
	}
	return results[len(results)-1]
}

// lines prints a result's rows, sorted or not.
func (r reply) lines() string {
	var b strings.Builder
	for _, row := range r.rows {
		b.WriteString(strings.Join(row, " | ") + "\n")
	}
	return b.String()
}

// print shows a result in a transcript.
func (r reply) print() string {
	var b strings.Builder
	if len(r.columns) > 0 {
		for i, c := range r.columns {
			if i > 0 {
				b.WriteString(" | ")
			}
			fmt.Fprintf(&b, "%s:%s", c.Name, c.Type)
		}
		b.WriteString("\n")
	}
	if len(r.summary.Params) > 0 {
		fmt.Fprintln(&b, "parameters:", strings.Join(r.summary.Params, ", "))
	}
	b.WriteString(r.lines())
	fmt.Fprintf(&b, "(%d)\n", r.summary.RowCount)
	return b.String()
}

// printError shows an error in a transcript.
func printError(err error) string {
	p := problem.As(err)
	if p == nil {
		return "internal: " + err.Error() + "\n"
	}
	out := fmt.Sprintf("%s: %s", p.Code, p.Message)
	if p.Position > 0 {
		out += fmt.Sprintf(" [at %d]", p.Position)
	}
	if p.Statement > 1 {
		out += fmt.Sprintf(" [statement %d]", p.Statement)
	}
	if p.Hint != "" {
		out += "\nhint: " + p.Hint
	}
	return out + "\n"
}
