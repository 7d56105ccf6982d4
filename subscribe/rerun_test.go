package subscribe

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/event"
)

// sqlRig is a rig with a query engine and the tables of a ticket system.
type sqlRig struct {
	*rig
	engine *query.Engine
	runs   atomic.Int64
	scans  atomic.Int64
	wholes atomic.Int64           // executions that have computed all rows
	parts  atomic.Int64           // that the others have computed
	before atomic.Pointer[func()] // is called before each execution
	cost   atomic.Int64           // of each execution

	agreements atomic.Int64
	unshared   atomic.Bool // no user agrees with another
}

func newSQLRig(t *testing.T, o Options) *sqlRig { return newSQLRigWith(t, o, query.Options{}) }

func newSQLRigWith(t *testing.T, o Options, engine query.Options) *sqlRig {
	t.Parallel()
	r := new(sqlRig)
	o.Progress = time.Hour
	o.Evaluate = func(ctx context.Context, q *read.LiveQuery, c identity.Caller, at read.Moment, out result.Sink) (read.Evaluation, error) {
		if f := r.before.Load(); f != nil {
			(*f)()
		}
		ev, err := r.engine.Evaluate(ctx, q, c, at, out)
		if r.runs.Add(1); ev.Scanned {
			r.scans.Add(1)
		}
		if ev.Only == nil {
			r.wholes.Add(1)
		} else {
			r.parts.Add(int64(len(ev.Only.Parts)))
		}
		ev.Cost = time.Duration(r.cost.Load())
		return ev, err
	}
	o.Agree = func(ctx context.Context, q *read.LiveQuery, c identity.Caller, v *read.Verdicts) (read.Evaluation, error) {
		ev, err := r.engine.Agree(ctx, q, c, v)
		if r.agreements.Add(1); r.unshared.Load() {
			ev.Basis = nil
		}
		ev.Cost = 0
		return ev, err
	}
	r.rig = newStoringRig(t, o)
	r.write(r.put(r.state.Catalog().TableByID(catalog.SystemCluster), materializer.FeatureProperty, feature.Latest.String()))
	r.writer = r.state.Writer(r.log)
	var err error
	engine.Log, engine.Materializer, engine.Writer, engine.DataDir = r.log, r.state, r.writer, r.dir
	if r.engine, err = query.New(engine); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.registry.Close()
		r.engine.Close()
	})
	r.sql(`CREATE TABLE people (id INT PRIMARY KEY, name TEXT UNIQUE, seen INT);
		CREATE TABLE tickets (id INT PRIMARY KEY, project INT, rank INT, person INT, title TEXT);
		CREATE TABLE labels (ticket INT, label TEXT, PRIMARY KEY (ticket, label));
		CREATE TABLE members (member TEXT, project INT, PRIMARY KEY (member, project));
		CREATE INDEX ON tickets (project, rank); CREATE INDEX ON tickets (lower(title)) WHERE rank > 3;
		CREATE VIEW assigned AS SELECT t.id, t.project, p.name FROM tickets t JOIN people p ON p.id = t.person;
		CREATE POLICY mine ON tickets USING (project IN (SELECT project FROM members WHERE member = current_user_id()));
		GRANT SELECT ON SCHEMA default TO ann;
		INSERT INTO members VALUES ('ann', 1), ('bob', 1);
		INSERT INTO people SELECT i, 'p' || i, 0 FROM range(4) r(i);
		INSERT INTO tickets SELECT i, i % 3, i, i % 5, 't' FROM range(15) r(i)`)
	return r
}

func (r *sqlRig) sql(format string, args ...any) {
	r.t.Helper()
	if len(args) > 0 {
		format = fmt.Sprintf(format, args...)
	}
	if err := r.engine.Select(testContext(r.t), format, func([]datum.Value) error { return nil }); err != nil {
		r.t.Errorf("%s: %v", format, err)
	}
}

// liveList applies the events of a subscription as a client does.
type liveList struct {
	*Subscription
	r       *sqlRig
	user    string
	sql     string
	columns []struct{ Name string }
	rows    []string
}

func (r *sqlRig) list(user, sql string) *liveList {
	r.t.Helper()
	l := &liveList{r: r, user: user, sql: sql, Subscription: r.subscribe(as(testContext(r.t), user), Request{SQL: sql, Snapshot: true})}
	l.sync()
	return l
}

// sync applies the events up to the end of the log, and returns their types, without Progress.
func (l *liveList) sync() string {
	l.r.t.Helper()
	var types []string
	for end := l.r.log.Position(); !l.Covers(end); {
		for _, e := range until(l.r.t, l.Subscription, func(received) bool { return true }) {
			if l.apply(e); e.Type != event.Progress {
				types = append(types, string(e.Type))
			}
			if e.Type == event.Failed {
				return e.Data
			}
		}
	}
	return strings.Join(types, " ")
}

func (l *liveList) apply(e received) {
	var d struct {
		Row, Old, New json.RawMessage
		Index         *int
		OldIndex      *int `json:"old_index"`
		Columns       []struct{ Name string }
	}
	json.Unmarshal([]byte(e.Data), &d)
	switch e.Type {
	case event.Subscribed:
		l.columns = d.Columns
	case event.Reset:
		l.rows = nil
	case event.Deleted:
		d.Old, d.OldIndex = d.Row, d.Index
	case event.InitialRow, event.Inserted:
		d.New = d.Row
	}
	if d.Old != nil {
		i := *cmp.Or(d.OldIndex, new(slices.Index(l.rows, string(d.Old))))
		if i < 0 || l.rows[i] != string(d.Old) {
			l.r.t.Fatalf("%s: %v does not apply to %v", l.sql, e, l.rows)
		}
		l.rows = slices.Delete(l.rows, i, i+1)
	}
	if d.New != nil {
		sorted, _ := slices.BinarySearch(l.rows, string(d.New))
		l.rows = slices.Insert(l.rows, *cmp.Or(d.Index, &sorted), string(d.New))
	}
}

func (l *liveList) want(events string) {
	l.r.t.Helper()
	if got := l.sync(); got != events {
		l.r.t.Fatalf("got the events %q, want %q", got, events)
	}
}

func (l *liveList) resume() {
	from := l.ResumePosition()
	l.Close()
	l.Subscription = l.r.subscribe(as(testContext(l.r.t), l.user), Request{SQL: l.sql, From: &from})
}

func (l *liveList) equalsSelect(after string) {
	l.r.t.Helper()
	var want []string
	events := l.sync()
	err := l.r.engine.Select(as(testContext(l.r.t), l.user), l.sql, func(values []datum.Value) error {
		var members []string
		for i, v := range values {
			members = append(members, fmt.Sprintf("%q:%s", l.columns[i].Name, datum.AppendJSON(nil, v)))
		}
		want = append(want, "{"+strings.Join(members, ",")+"}")
		return nil
	})
	if !strings.Contains(l.sql, "ORDER BY") {
		slices.Sort(want)
	}
	if err != nil || !slices.Equal(l.rows, want) {
		l.r.t.Fatalf("%s\nafter %s (%s)\nhas  %v\nwant %v, %v", l.sql, after, events, l.rows, want, err)
	}
}

// topTickets has the tickets 13, 10 and 7, of the people 3, 0 and 2.
const topTickets = `SELECT t.id, p.name, (SELECT list(label order by label) FROM labels WHERE ticket = t.id) AS labels
	FROM tickets t LEFT JOIN people p ON p.id = t.person WHERE t.project = 1 ORDER BY t.rank DESC, t.id DESC LIMIT 3`

func TestRerunEqualsSelect(t *testing.T) {
	r := newSQLRig(t, Options{BufferBytes: 1024})
	var lists []*liveList
	for _, sql := range []string{
		topTickets,
		"SELECT * FROM tickets t JOIN people p ON p.id = t.person WHERE project IN (0, 2) ORDER BY project, rank, t.id LIMIT 4 OFFSET 1",
		"SELECT to_json(p) AS doc FROM people p WHERE id = 1",
		"SELECT id, id FROM people WHERE id > 2",
		"SELECT name FROM assigned WHERE project = 1",
		"SELECT id FROM tickets t WHERE (id = 2 OR project = 1) AND NOT EXISTS (SELECT 1 FROM labels WHERE ticket = t.id)",
		"SELECT name, (SELECT max(rank) FROM tickets WHERE project = p.id) AS top FROM people p WHERE name > 'p1' ORDER BY name LIMIT 2",
		"SELECT DISTINCT person FROM tickets WHERE lower(title) = 't1' AND rank > 3",
		"SELECT DISTINCT id, _offset AS version FROM tickets WHERE id BETWEEN 3 AND 8",
		"SELECT p.id, median(t.rank) AS age FROM people p JOIN tickets t ON t.person = p.id WHERE t.project = 1 AND t.rank < 12 GROUP BY ALL",
	} {
		lists = append(lists, r.list("ann", sql))
	}
	n := rand.New(rand.NewPCG(1, 2)).IntN
	for range 200 {
		write := []string{
			fmt.Sprintf("UPDATE tickets SET %s WHERE id = %d", []string{"rank = NULL", "project = 1", "project = 2", "title = 'T1'", "person = 1"}[n(5)], n(15)),
			fmt.Sprintf("UPDATE tickets SET rank = %d WHERE id = %d", n(15), n(15)),
			fmt.Sprintf("INSERT INTO tickets SELECT i, %d, %d, %d, 't1' FROM range(%d) r(i) ON CONFLICT DO NOTHING", n(3), n(15), n(5), n(16)),
			fmt.Sprintf("DELETE FROM tickets WHERE id = %d", n(15)),
			fmt.Sprintf("INSERT INTO labels VALUES (%d, 'l%d') ON CONFLICT DO NOTHING", n(15), n(2)),
			fmt.Sprintf("DELETE FROM labels WHERE ticket = %d", n(15)),
			fmt.Sprintf("INSERT INTO people VALUES (%[1]d, 'p%[2]d%[1]d') ON CONFLICT (id) DO UPDATE SET name = excluded.name", n(5), n(5)),
			fmt.Sprintf("BEGIN; DELETE FROM members WHERE project = %d; INSERT INTO members VALUES ('ann', %d), ('ann', %d) ON CONFLICT DO NOTHING; COMMIT", n(3), n(2), 2),
		}[n(8)]
		r.sql("%s", strings.Replace(write, "people VALUES", "people (id, name) VALUES", 1))
		for _, l := range lists {
			if n(20) == 0 {
				l.resume()
			}
			l.equalsSelect(write)
		}
	}
	if runs, scans := r.runs.Load(), r.scans.Load(); scans == 0 || scans > runs/3 {
		t.Errorf("%d of %d executions were in DuckDB", scans, runs)
	}
}

func TestRerunFollowsItsReads(t *testing.T) {
	r := newSQLRig(t, Options{})
	l, same := r.list("bob", topTickets), r.list("bob", topTickets) // bob has only SUBSCRIBE
	for _, c := range []struct{ write, events string }{
		{"UPDATE people SET seen = 1", ""},
		{"UPDATE people SET name = 'x' WHERE id = 1", ""},
		{"INSERT INTO tickets VALUES (20, 1, 2, 0, 'below'), (21, 2, 99, 0, 'elsewhere')", ""},
		{"INSERT INTO labels VALUES (1, 'bug'); INSERT INTO members VALUES ('ann', 2)", ""},
		{"CREATE TABLE other (id INT PRIMARY KEY); CREATE USER joe", ""},
		{"INSERT INTO labels VALUES (7, 'bug')", "update"},
		{"UPDATE tickets SET rank = 50 WHERE id = 4", "delete insert"},
		{"INSERT INTO people VALUES (4, 'was missing', 0)", "update"},
		{"DELETE FROM members WHERE member = 'bob'", "delete delete delete"},
		{"CREATE POLICY everything ON tickets USING (true)", "insert insert insert"},
		{"ALTER TABLE tickets ALTER id TYPE BIGINT", "subscribed reset row row row ready"},
	} {
		before := r.runs.Load()
		r.sql("%s", c.write)
		l.want(c.events)
		same.want(c.events)
		if n := r.runs.Load() - before; n != int64(min(1, len(c.events))) || r.scans.Load() > 0 && c.events == "" {
			t.Errorf("%s: %d executions, %d in DuckDB", c.write, n, r.scans.Load())
		}
	}
	r.sql("REVOKE SUBSCRIBE ON SCHEMA default FROM public")
	if got := l.sync(); !strings.Contains(got, `"forbidden"`) {
		t.Errorf("after a revocation: %s", got)
	}
}

func TestRerunFollowsLookupsOfPolicies(t *testing.T) {
	r := newSQLRig(t, Options{})
	r.sql("INSERT INTO members SELECT 'ann', i FROM range(10, 5000) r(i)")
	l := r.list("ann", topTickets)
	before := r.runs.Load()
	r.sql("DELETE FROM members WHERE project = 10")
	if l.want(""); r.runs.Load() != before {
		t.Error("another membership has caused an execution")
	}
	r.sql("DELETE FROM members WHERE project = 1")
	l.want("delete delete delete")
	r.sql("INSERT INTO members VALUES ('ann', 1)")
	l.want("insert insert insert")
}

func TestRerunResumes(t *testing.T) {
	r := newSQLRig(t, Options{})
	l, other := r.list("ann", topTickets), r.list("ann", topTickets)
	l.resume()
	l.want("subscribed ready")
	r.sql("UPDATE people SET name = 'new' WHERE id = 3")
	l.resume()
	l.want("subscribed update ready")
	for i := range 4 {
		r.sql("UPDATE people SET name = 'n%d' WHERE id = 3", i)
		other.sync()
	}
	l.resume()
	l.want("subscribed reset row row row ready")
	r.sql("UPDATE people SET name = 'purged' WHERE id = 3")
	r.write(r.put(r.state.Catalog().TableByID(catalog.SystemPurges), "job", 1, "step", "plan"))
	l.resume()
	l.want("subscribed reset row row row ready")
	r.sql("ALTER TABLE people SET (private_history = true)")
	l.sync()
	r.sql("UPDATE people SET name = 'private' WHERE id = 3")
	l.resume()
	l.want("subscribed reset row row row ready")
	other.sync()
	l.user = "eve"
	l.resume()
	l.want("subscribed reset ready")

	ann := as(testContext(t), "ann")
	other.Subscription = r.subscribe(ann, Request{SQL: topTickets, Name: "n", Ack: "client"})
	other.want("subscribed ready")
	r.sql("DELETE FROM people WHERE id = 3")
	other.want("update")
	if err := r.registry.Ack(ann, "n", other.ResumePosition()); err != nil {
		t.Fatal(err)
	}
	other.Subscription = r.subscribe(ann, Request{Name: "n"})
	other.want("subscribed ready")
	if err := r.engine.Select(testContext(t), "DROP TABLE labels", nil); !problem.Is(err, problem.DependentObjects) {
		t.Errorf("DROP of a table that a stored query reads: %v", err)
	}
}

// A set reaches its targets although the rows change before every execution.
func TestRerunInSetUnderWrites(t *testing.T) {
	r := newSQLRig(t, Options{})
	var queries []SetQuery
	for _, sql := range []string{
		"SELECT seen AS n FROM people WHERE id = 1",
		"SELECT seen AS n FROM tickets t JOIN people p ON p.id = t.person WHERE t.id = 1",
		"SELECT median(seen)::INT AS n FROM people WHERE id = 1",
	} {
		queries = append(queries, SetQuery{Resumes: true, Open: func(ctx context.Context) (*Subscription, error) {
			return r.registry.Subscribe(ctx, Request{SQL: sql, Snapshot: true})
		}})
	}
	var writing sync.Mutex
	write := func() {
		writing.Lock()
		defer writing.Unlock()
		r.engine.Select(identity.NewContext(t.Context(), identity.Root), "UPDATE people SET seen = seen + 1 WHERE id = 1", nil)
	}
	r.before.Store(&write)
	set := r.registry.NewSet(testContext(t), queries)
	defer set.Close()
	lists := []liveList{{r: r}, {r: r}, {r: r}}
	for rounds := 0; rounds < 10; {
		d, err := set.Next(testContext(t))
		if err != nil || r.runs.Load() > 1000 {
			t.Fatalf("%d rounds in %d executions: %v", rounds, r.runs.Load(), err)
		}
		for _, e := range copyEvents(d) {
			var of struct{ Query int }
			json.Unmarshal([]byte(e.Data), &of)
			if lists[of.Query].apply(e); e.Type != event.Consistent {
				continue
			}
			if a, b, c := lists[0].rows, lists[1].rows, lists[2].rows; len(a) != 1 || !slices.Equal(a, b) || !slices.Equal(a, c) {
				t.Fatalf("%s: %v, %v and %v", e.Data, a, b, c)
			}
			rounds++
			write()
		}
	}
}

func (l *liveList) wantDelay() {
	l.r.t.Helper()
	ctx, cancel := context.WithTimeout(l.r.t.Context(), 200*time.Millisecond)
	defer cancel()
	if d, err := l.Next(ctx); err == nil {
		l.r.t.Errorf("a user without budget got %v", copyEvents(d))
	}
}

func TestRerunBudgetIsPerUser(t *testing.T) {
	r := newSQLRig(t, Options{})
	bob, cheap := r.list("bob", topTickets), r.list("ann", topTickets)
	r.cost.Store(int64(50 * time.Millisecond))
	dear := r.list("ann", "SELECT name FROM assigned")
	r.cost.Store(int64(time.Hour))
	r.list("ann", "SELECT * FROM assigned")
	r.cost.Store(0)
	r.sql("UPDATE people SET name = 'new' WHERE id = 3")
	dear.wantDelay()
	cheap.want("update")

	r.cost.Store(int64(time.Hour))
	r.list("ann", "SELECT id FROM assigned") // exhausts the share of cheap queries
	r.sql("UPDATE people SET name = 'newer' WHERE id = 3")
	cheap.wantDelay()
	bob.want("update")
}

// A join that is too long for the index path of a SELECT still watches only its own keys.
func TestRerunStaysOnIndexes(t *testing.T) {
	r := newSQLRig(t, Options{})
	r.sql(`CREATE TABLE notes (id INT PRIMARY KEY, ticket INT, author INT); CREATE INDEX ON notes (ticket);
		INSERT INTO tickets SELECT i, 1, i, 0, 't' FROM range(100, 1100) r(i); INSERT INTO notes SELECT i, i // 3, i % 4 FROM range(3300) r(i)`)
	const feed = `SELECT n.id, t.title, p.name FROM notes n JOIN tickets t ON t.id = n.ticket JOIN people p ON p.id = n.author
		WHERE t.project = 1 ORDER BY n.id DESC LIMIT 20`
	l := r.list("ann", feed)
	l.equalsSelect("the start")
	r.sql("INSERT INTO notes VALUES (5000, 2, 0)")
	l.want("")
	r.sql("INSERT INTO notes VALUES (5001, 1, 0)")
	l.want("delete insert")
	if r.runs.Load() != 2 || r.scans.Load() > 0 {
		t.Errorf("%d executions, %d in DuckDB", r.runs.Load(), r.scans.Load())
	}
}

// Nested JSON is computed from indexes, and has the text that DuckDB gives it.
func TestRerunOfNestedJSON(t *testing.T) {
	r := newSQLRig(t, Options{})
	r.sql("CREATE TYPE mood AS ENUM ('sad')")
	for i, value := range []string{
		`'a"\é' || chr(10) || chr(1)`, `''`, `NULL::INT`, `true`, `9007199254740993`, `1.50::DECIMAL(10,2)`, `12345678901234567.891::DECIMAL(30,3)`,
		`1e21::DOUBLE`, `0.1::REAL`, `'nan'::DOUBLE`, `DATE '2026-01-02'`, `TIME '10:00:00.5'`, `TIMESTAMP '2026-01-02 03:04:05.6'`,
		`TIMESTAMPTZ '2026-01-02 03:04:05Z'`, `'{"b": 1.50, "a": [1e2]}'::JSON`, `'{"b": 1.50, "a": "x"}'::JSONB`, `['a', NULL]`, `uuid()`,
		`'ab'::BLOB`, `'sad'::mood`, `INTERVAL 25 HOUR`,
	} {
		r.sql("CREATE TABLE v%[1]d AS SELECT 1 AS id, %[2]s AS v; CREATE INDEX ON v%[1]d (id)", i, value)
		for _, nested := range []string{"json_group_array(json_object('id', id, 'v', v))", "jsonb_agg(jsonb_build_object('v', v) ORDER BY id)", "json_group_array(v)"} {
			sql := fmt.Sprintf("SELECT (SELECT %s FROM v%d WHERE id = p.id)::TEXT AS doc FROM people p WHERE id IN (1, 2)", nested, i)
			before := r.scans.Load()
			got := r.list("ann", sql).rows
			if r.scans.Load() > before && !strings.Contains(value, "INTERVAL") && !strings.Contains(value, "nan") { // these need DuckDB
				t.Errorf("%s of %s ran in DuckDB", nested, value)
			}
			if want := r.list("ann", sql+" AND levenshtein(name, '') > 0").rows; len(got) != 2 || !slices.Equal(got, want) {
				t.Errorf("%s of %s: got %v, want %v", nested, value, got, want)
			}
		}
	}
}

func TestRerunBudgetIsPerAddress(t *testing.T) {
	r := newSQLRig(t, Options{})
	from := func(address string) context.Context {
		caller := identity.Root
		caller.Login = identity.Login{Open: true, Address: address}
		return identity.NewContext(testContext(t), caller)
	}
	r.cost.Store(int64(time.Hour))
	r.subscribe(from("127.0.0.1"), Request{SQL: topTickets})
	r.subscribe(from("127.0.0.1"), Request{SQL: "SELECT name FROM assigned"})
	r.subscribe(from("127.0.0.2"), Request{SQL: "SELECT * FROM assigned"})
	ctx, cancel := context.WithTimeout(from("127.0.0.1"), 200*time.Millisecond)
	defer cancel()
	if _, err := r.registry.Subscribe(ctx, Request{SQL: "SELECT id FROM assigned"}); err == nil {
		t.Error("an address without budget has run a query")
	}
}

func TestRerunRefusals(t *testing.T) {
	r := newSQLRig(t, Options{ResultBytes: 4096})
	r.sql("CREATE VIEW lucky AS SELECT id FROM people WHERE random() < 0.5")
	for want, q := range map[string]Request{
		"random()":       {SQL: "SELECT * FROM lucky"},
		"now()":          {SQL: "SELECT now() AS t FROM people"},
		"localtimestamp": {SQL: "SUBSCRIBE TO SELECT localtimestamp FROM assigned"},
		"SAMPLE":         {SQL: "SELECT * FROM people USING SAMPLE 2"},
		"system table":   {SQL: "SELECT DISTINCT name FROM system.tables"},
		"past rows":      {SQL: fmt.Sprintf("SELECT * FROM people AS OF POSITION '%s'", r.log.Position())},
		"locks":          {SQL: "SELECT * FROM people FOR UPDATE"},
		"only a SELECT":  {SQL: "DELETE FROM people"},
		"one SELECT":     {SQL: "FROM people; FROM people"},
		"parameter":      {SQL: "SELECT * FROM assigned WHERE id = $1"},
		"last_rows":      {SQL: topTickets, LastRows: 1},
		"no history":     {SQL: topTickets, Since: new(Earliest)},
		"4096 bytes":     {SQL: "SELECT * FROM tickets, people"},
	} {
		if _, err := r.registry.Subscribe(testContext(t), q); problem.As(err) == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", q.SQL, err, want)
		}
	}
}
