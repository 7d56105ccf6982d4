package policy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/test/fixture"
)

// TestLiveJoinsEqualSelect follows random queries under random policies, alone and in sets, while two
// writers change the rows and the memberships. Clients disconnect at random events and resume. AS OF
// would apply the current memberships, so the test then repeats the transactions in another schema, and
// runs each user's SELECT at each position that its clients have received. The users have the same queries,
// so they share executions whenever they see the same rows.
func TestLiveJoinsEqualSelect(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		n, random := start(), seed.Rand(t)
		for round := range seed.Count(t, suite.Size(2, 10)) {
			r := newJoinRound(t, random, fmt.Sprint("s", round), n)
			r.run(func() { r.write(12) })
		}
	})
}

// joinRules returns the grammar of live joins and of the transactions that change them. {own} and
// {own_profile} are keys that no other writer uses: the order within a log entry is unknown.
func joinRules() grammar {
	return grammar{
		"schema": {`CREATE TABLE tags (id INT PRIMARY KEY, doc INT, label TEXT);
			CREATE VIEW placed AS SELECT d.id, d.room, d.n, d.body, r.tenant FROM docs d LEFT JOIN rooms r ON r.id = d.room;
			CREATE VIEW mine AS SELECT * FROM docs WHERE room IN (SELECT room FROM members WHERE member = current_user_id());
			GRANT SELECT, SUBSCRIBE ON docs, rooms, members, tags, placed, mine TO editor;
			CREATE POLICY p ON docs USING ({guard} OR {condition}); CREATE POLICY p ON rooms USING ({rooms_guard});
			CREATE POLICY p ON tags USING ({tags_guard}); INSERT INTO profiles VALUES ('ann', 'a');{indexes}`},
		"tags_guard": {"true", "label <> 'c'", "doc IN (SELECT id FROM docs)", "EXISTS (SELECT 1 FROM members m WHERE m.room = tags.doc)"},
		"indexes": {
			"", "CREATE INDEX ON docs (room, id); CREATE INDEX ON tags (doc); CREATE INDEX ON members (member, room);",
			"CREATE INDEX ON docs (n, id); CREATE INDEX ON docs (room); CREATE INDEX ON tags (doc, label);",
		},
		"label":     {"'a'", "'b'", "'c'", "NULL"},
		"docs":      {"docs", "docs", "docs", "placed", "mine"},
		"join":      {"JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"},
		"where":     {"true", "d.room = {1-4}", "d.id IN ({1-8}, {1-8}, {1-8})", "d.id > {1-4}", "d.n BETWEEN {1-3} AND {6-9}", "(d.room = {1-4} OR d.id = {1-8})"},
		"not":       {"", "NOT "},
		"order":     {"d.id", "d.id DESC", "d.n, d.id", "d.n DESC, d.id DESC"},
		"operation": {"UNION", "UNION ALL", "EXCEPT", "INTERSECT"},
		"one_table": {"SELECT id, n FROM docs d WHERE {where}", "SELECT room, count(*) AS c FROM docs GROUP BY room"},
		"query": {
			"SELECT d.id, d.body, r.id, r.tenant FROM {docs} d {join} rooms r ON r.id = d.room WHERE {where}",
			"SELECT t.label, r.tenant FROM {docs} d {join} tags t ON t.doc = d.id {join} rooms r ON r.id = d.room WHERE {where}",
			"SELECT d.id, d.body, r.tenant FROM {docs} d LEFT JOIN rooms r ON r.id = d.room WHERE {where} ORDER BY {order} LIMIT {1-3} OFFSET {0-1}",
			"SELECT t.label FROM {docs} d JOIN tags t ON t.doc = d.id WHERE {where} ORDER BY {order}, t.id LIMIT {2-5}",
			"SELECT d.id, e.body FROM {docs} d {join} docs e ON e.id = d.n WHERE {where}",
			"SELECT d.id, d.n FROM {docs} d WHERE {where} AND {not}EXISTS (SELECT 1 FROM tags t WHERE t.doc = d.id AND t.label < 'c')",
			"SELECT d.body FROM {docs} d WHERE d.room {not}IN (SELECT id FROM rooms) AND {where}",
			"SELECT d.id, (SELECT max(label) FROM tags WHERE doc = d.id) AS top FROM {docs} d WHERE {where} ORDER BY {order}",
			"SELECT d.id, (SELECT to_json(list(json_object('id', id, 'label', label) ORDER BY id)) FROM tags WHERE doc = d.id) AS tags FROM {docs} d WHERE {where}",
			"SELECT r.id, x.body FROM rooms r, LATERAL (SELECT body FROM {docs} d WHERE d.room = r.id ORDER BY {order} LIMIT {1-2}) x",
			"SELECT m.member, count(*) AS c, sum(d.n) AS s FROM {docs} d {join} members m ON m.room = d.room WHERE {where} GROUP BY m.member",
			"SELECT d.id, rank() OVER (PARTITION BY t.label ORDER BY d.n) AS r FROM {docs} d JOIN tags t ON t.doc = d.id WHERE {where}",
			"WITH c AS (SELECT * FROM {docs} d WHERE {where}) SELECT median(a.n + b.n) AS m FROM c a JOIN c b USING (room)",
			"SELECT d.n FROM {docs} d WHERE {where} {operation} SELECT doc FROM tags WHERE label = 'a'",
			"SELECT * FROM placed d WHERE {where}",
			"SELECT d.id, count(t.id) AS c FROM docs d LEFT JOIN tags t ON t.doc = d.id WHERE {where} GROUP BY d.id, d.n ORDER BY {order} LIMIT {2-5}",
			"SELECT d.id, d.body FROM {docs} d WHERE {where} ORDER BY {order}",
		},
		"put": {
			"INSERT OR REPLACE INTO docs VALUES ({own}, {values})", "INSERT OR REPLACE INTO tags VALUES ({own}, {1-8}, {label})",
			"INSERT OR REPLACE INTO members VALUES ({own}, {1-4}, {owner})", "INSERT OR REPLACE INTO rooms VALUES ({own}, {tenant})",
		},
		"table":       {"docs", "tags", "members", "rooms"},
		"set":         {"n = {1-9}", "body = '{10-99}'", "room = {room}", "owner = {owner}", "tenant = {tenant}", "readers = {readers}"},
		"update":      {"UPDATE docs SET {set} WHERE id = {own}"},
		"change":      {"{put}", "{update}", "{update}", "DELETE FROM {table} WHERE id = {own}"},
		"first":       {"{put}", "{put}", "{put}", "{put}", "INSERT OR REPLACE INTO profiles VALUES ({own_profile}, {tenant})"},
		"transaction": {"BEGIN; {first}; {change}; COMMIT", "BEGIN; {first}; {change}; {change}; {change}; COMMIT"},
	}
}

// joinRound has one schema with its policies, queries and transactions.
type joinRound struct {
	drawer
	t             *testing.T
	ctx           context.Context // ends after the first error
	nodes         []*node
	schema, setup string
	users         []string      // tokens
	writer        string        // likewise
	reported      chan struct{} // receives a value when a client has a position

	mu      sync.Mutex
	commits []commit
	results []userRows // at the positions that the clients have received
}

// userRows is a result of the user with a token.
type userRows struct {
	liveRows
	token string
}

type commit struct {
	sql      string
	position log.Position
}

func newJoinRound(t *testing.T, random *rand.Rand, schema string, nodes ...*node) *joinRound {
	r := &joinRound{drawer: drawer{random, conditions()}, t: t, nodes: nodes, schema: schema, reported: make(chan struct{})}
	r.users = []string{token(claims[0]), token(claims[0] + `,"device":2`), token(`,"tenant":"b"`)}
	maps.Copy(r.rules, joinRules())
	r.setup = tables + r.expand("{schema}") + r.rows("rooms", 1, 4, "{tenant}") + r.rows("members", 1, 6, "{1-4}, {owner}") +
		r.rows("docs", 1, 7, "{values}") + r.rows("tags", 1, 7, "{1-8}, {label}")
	nodes[0].useNewSchema(schema)
	nodes[0].admin(r.setup + r.pick("", "FLUSH TABLE docs"))
	r.writer, _ = nodes[0].apiToken("")
	for _, n := range nodes {
		n.catchUp()
	}
	return r
}

// catchUp returns when n has all acknowledged writes.
func (n *node) catchUp() {
	n.request("", http.MethodPost, "/v1/sql", `{"sql": "SELECT 1", "at_least": "latest"}`)
}

// fork returns a drawer for another goroutine.
func (r *joinRound) fork() drawer {
	return drawer{rand.New(rand.NewPCG(r.Uint64(), 1)), maps.Clone(r.rules)}
}

// followers returns a client for each query, and two with sets of the same queries.
func (r *joinRound) followers() []*follower {
	transports := []transport{(*world).overSSE, (*world).overSocket, (*world).overPoll}
	var all []*follower
	for _, connect := range transports[:2] {
		all = append(all, &follower{connect: connect, queries: []*liveRows{{sql: r.expand("{one_table}")}}})
	}
	for i, form := range r.Perm(len(r.rules["query"]))[:6] {
		sql := r.expand(r.rules["query"][form])
		all[i%2].queries = append(all[i%2].queries, &liveRows{sql: sql})
		all = append(all, &follower{connect: transports[i%3], queries: []*liveRows{{sql: sql}}})
	}
	return all
}

// of returns a client of a user with the queries of f.
func (r *joinRound) of(f *follower, token string) *follower {
	own := &follower{connect: f.connect, report: func(l *liveRows, position string) { r.report(token, l, position) }}
	for _, l := range f.queries {
		own.queries = append(own.queries, &liveRows{sql: l.sql})
	}
	return own
}

func (r *joinRound) report(token string, l *liveRows, position string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = append(r.results, userRows{liveRows{sql: l.sql, position: position, rows: slices.Clone(l.rows)}, token})
	select {
	case r.reported <- struct{}{}:
	default:
	}
}

// run follows queries during work, and checks their results.
func (r *joinRound) run(work func()) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 3*fixture.Patience)
	clients, ctx := errgroup.WithContext(ctx)
	defer clients.Wait()
	defer cancel()
	r.ctx = ctx
	working, finish := context.WithCancel(ctx)
	defer finish()
	for _, f := range r.followers() {
		for _, token := range r.users {
			d := r.fork()
			clients.Go(func() error { return r.follow(working, r.of(f, token), token, d) })
		}
	}
	work()
	finish()
	if err := clients.Wait(); err != nil {
		r.t.Fatalf("%s\n%v", r.setup, err)
	}
	r.check()
}

var errLeave = errors.New("the client disconnects")

// retry calls attempt with random nodes until one has responded. A single node must always respond.
func (r *joinRound) retry(ctx context.Context, d drawer, token string, attempt func(*world) error) error {
	for {
		err := attempt(&world{node: r.nodes[d.IntN(len(r.nodes))], token: token})
		if err == nil || errors.Is(err, errLeave) {
			return nil
		}
		if errors.Is(err, errWrong) || len(r.nodes) == 1 || ctx.Err() != nil {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// follow runs a client until working ends, and then until it has all writes.
func (r *joinRound) follow(working context.Context, f *follower, token string, d drawer) error {
	connect := func(ctx context.Context, atLeast string, leaves func(complete bool) bool) error {
		return r.retry(ctx, d, token, func(w *world) error {
			request := f.request(r.schema)
			request["at_least"] = atLeast
			return f.connect(w, ctx, request, func(e wire.LiveEvent) error {
				complete, err := f.receive(e)
				if err == nil && leaves(complete) {
					return errLeave
				}
				return err
			})
		})
	}
	for working.Err() == nil {
		err := connect(working, "", func(bool) bool { return d.IntN(15*len(f.queries)) == 0 })
		if errors.Is(err, errWrong) || err != nil && working.Err() == nil {
			return err
		}
	}
	return connect(r.ctx, "latest", func(complete bool) bool { return complete })
}

// write runs transactions in two writers. They update and delete different keys, so the outcome is that
// of running them in commit order. The writers often wait for clients, which would skip most results.
func (r *joinRound) write(each int) {
	var writers sync.WaitGroup
	for i, keys := range [][]string{{"1", "3", "5", "7"}, {"2", "4", "6", "8"}} {
		d := r.fork()
		d.rules["own"], d.rules["own_profile"] = keys, []string{"'ann'", "'bob'"}[i:i+1]
		writers.Go(func() {
			for range each {
				r.awaitReports(d.IntN(3) * 4 * len(r.users))
				if err := r.commit(d); err != nil {
					r.t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
}

func (r *joinRound) awaitReports(count int) {
	for range count {
		select {
		case <-r.reported:
		case <-r.ctx.Done():
		}
	}
}

func (r *joinRound) commit(d drawer) error {
	c, key := commit{sql: d.expand("{transaction}")}, strconv.FormatUint(d.Uint64(), 10)
	request, _ := json.Marshal(wire.SQLRequest{SQL: c.sql, Namespace: r.schema})
	return r.retry(r.ctx, d, r.writer, func(w *world) error {
		body, err := w.post(r.ctx, "/v1/sql", key, request)
		if err != nil {
			return err
		}
		defer body.Close()
		var reply sqlReply
		if err := json.NewDecoder(body).Decode(&reply); err != nil {
			return err
		}
		if reply.Error != nil {
			return fmt.Errorf("%s: %+v", c.sql, *reply.Error)
		}
		c.position, err = log.ParsePosition(reply.Results[len(reply.Results)-1].Position)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.commits = append(r.commits, c)
		return err
	})
}

// included returns the number of transactions up to a position.
func (r *joinRound) included(p log.Position) (count int) {
	for _, c := range r.commits {
		if p.Covers(c.position) {
			count++
		}
	}
	return count
}

// check repeats the transactions, and compares the results after each with those of SELECT.
func (r *joinRound) check() {
	after, statements := make([][]userRows, len(r.commits)+1), make([]string, len(r.commits)+1)
	for _, l := range r.results {
		p, err := log.ParsePosition(l.position)
		must(r.t, err)
		i := r.included(p)
		after[i] = append(after[i], l)
	}
	statements[0] = r.setup
	for _, c := range r.commits {
		statements[r.included(c.position)] += c.sql + ";"
	}
	w, distinct := &world{node: r.nodes[0]}, map[string]bool{}
	w.useNewSchema(r.schema + "_again")
	for i, results := range after {
		w.admin(statements[i] + "SELECT 1")
		want := map[string]string{}
		for _, l := range results {
			key := l.token + l.sql
			if w.token = l.token; want[key] == "" {
				want[key] = w.selected(l.sql)
			}
			if got := fmt.Sprint(l.rows); got != want[key] {
				r.t.Fatalf("%s\n%s\nof user %d at %s has\n%s, but SELECT has\n%s",
					strings.Join(statements[:i+1], "\n"), l.sql, slices.Index(r.users, l.token), l.position, got, want[key])
			}
			distinct[l.sql+want[key]] = true
		}
	}
	r.t.Logf("%d results were compared, of which %d differ from each other", len(r.results), len(distinct))
}

var endsWithOrder = regexp.MustCompile(`ORDER BY [^()]*$`)

// selected returns the rows of a query in the form of liveRows.
func (w *world) selected(sql string) string {
	reply := w.sql(w.token, sql)
	if reply.Error != nil {
		w.t.Fatalf("%s: %+v", sql, *reply.Error)
	}
	var rows []string
	for _, row := range reply.Results[0].Rows {
		rows = append(rows, fmt.Sprintf("%s", row))
	}
	if !endsWithOrder.MatchString(sql) {
		slices.Sort(rows)
	}
	return fmt.Sprint(rows)
}
