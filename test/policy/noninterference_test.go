package policy

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestNonInterference sends the same random requests as ann to two servers. The servers differ only
// in rows and a column that are hidden from her, in the changes to that data, and in which data is
// flushed. She must get the same results, errors, counts, plans and events from both, on every
// interface. The exceptions are listed under "Not protected" in docs/reference/threat-model.md;
// see unprotected and requestRules.
func TestNonInterference(t *testing.T) { onBothExecutors(t, compareWorlds) }

func compareWorlds(t *testing.T, start func() *node) {
	rules := conditions()
	maps.Copy(rules, hiddenRules())
	maps.Copy(rules, requestRules())
	maps.Copy(rules, columnRules())
	p := &pair{t: t, drawer: drawer{seed.Rand(t), rules}, worlds: [2]*world{{node: start()}, {node: start()}}}
	for round := range seed.Count(t, 3) {
		p.begin(fmt.Sprint("s", round))
		finish, joins := p.follow(), []func(){p.pollJoin(), p.pollJoin(), p.pollJoin()}
		for i := range 60 {
			p.step()
			joins[i%len(joins)]()
		}
		finish()
		if round%10 == 0 {
			p.readCatalog()
		}
	}
}

// pair holds the two servers that are compared.
type pair struct {
	drawer
	t      *testing.T
	worlds [2]*world
	setup  string // statements that ran on both servers
}

// begin creates new tables, policies and rows on both servers.
func (p *pair) begin(schema string) {
	p.setup = p.scenario()
	token := token(p.pick(claims...))
	for _, w := range p.worlds {
		w.useNewSchema(schema)
		w.token, w.past = token, w.admin(p.setup+p.hiddenRows()+p.expand("{new_secrets}; SELECT 1")).Position
	}
}

// compare fails the test if a request lets ann distinguish the servers.
func (p *pair) compare(request string, send func(*world) string) {
	p.t.Helper()
	a, b := send(p.worlds[0]), send(p.worlds[1])
	if a != b || strings.Contains(a, hiddenMark) {
		p.t.Fatalf("%s\n%s\ndepends on hidden rows:\n%s\n\n%s", p.setup, request, a, b)
	}
	if testing.Verbose() {
		p.t.Logf("%s\n=> %.300s", request, a)
	}
}

// step may change hidden rows in each server, and then sends one request.
func (p *pair) step() {
	for _, w := range p.worlds {
		if p.IntN(4) == 0 {
			w.admin(p.expand("{hidden_change}"))
		}
	}
	if p.IntN(4) == 0 {
		p.columnStep()
	}
	table, key := p.expand("{table}"), p.expand("{key}")
	switch p.IntN(22) {
	case 20:
		id := p.expand("{1-12}")
		for _, w := range p.worlds {
			w.admin(p.expand("{hide}") + id)
		}
	case 21:
		sql := p.expand("{show}{1-12}")
		for _, w := range p.worlds {
			w.admin(sql)
		}
	case 0:
		p.readRow(table, key)
	case 1, 2, 3:
		p.writeRows(table, p.expand("{rows}"))
	case 4, 5:
		sql, newest := p.expand("{live}"), 0
		if strings.HasPrefix(sql, "SELECT *") {
			newest = p.IntN(3)
		}
		p.compare(fmt.Sprint("poll ", newest, " ", sql), func(w *world) string { return w.poll(sql, newest) })
	case 6:
		value := ""
		if p.IntN(2) == 0 {
			key = p.expand("{new_key}")
			value = p.expand(`{"id":` + key + `,{members}}`)
		}
		p.compare("produce "+key+" "+value, func(w *world) string { return w.produce(key, value) })
	default:
		p.run(p.expand("{sql}"))
	}
}

// columnStep may change the column of people that ann may not read, and then sends one request for
// that table.
func (p *pair) columnStep() {
	switch p.IntN(10) {
	case 0:
		flush := p.pick("", "; FLUSH TABLE people") // no row is hidden, so flushes may be visible
		for _, w := range p.worlds {
			w.admin(p.expand("{new_secrets}") + flush)
			w.awaitJobs()
		}
	case 1:
		p.readRow("people", p.expand("{1-9}"))
	case 2, 3:
		p.writeRows("people", p.expand("{people_rows}"))
	case 4:
		sql := p.expand("{people_live}")
		p.compare("poll "+sql, func(w *world) string { return w.poll(sql, 0) })
	default:
		p.run(p.expand("{people_sql}"))
	}
}

// run compares statements, over HTTP or a WebSocket.
func (p *pair) run(sql string) {
	socket := p.IntN(3) == 0
	p.compare(fmt.Sprint(sql, "; socket: ", socket), func(w *world) string { return w.statements(sql, socket) })
}

// readRow compares a read by key, over HTTP and a WebSocket.
func (p *pair) readRow(table, key string) {
	p.compare("GET "+table+" "+key, func(w *world) string {
		return w.route(http.MethodGet, table, "/"+key, "") + w.socketRows(message{Type: "row", Table: table, Key: key})
	})
}

// writeRows compares a write, given as a mode and a body, over HTTP or a WebSocket.
func (p *pair) writeRows(table, write string) {
	mode, body, _ := strings.Cut(write, " ")
	if p.IntN(2) == 0 {
		p.compare(table+" "+write, func(w *world) string { return w.route(http.MethodPost, table, "?mode="+mode, body) })
		return
	}
	m := message{Type: "rows", Table: table, Mode: mode, Body: json.RawMessage(body)}
	p.compare("socket "+table+" "+write, func(w *world) string { return w.socketRows(m) })
}

// follow opens live queries. The function that it returns compares their events, and the topics.
func (p *pair) follow() (finish func()) {
	const last = `"id":0,`
	queries := []string{
		"SELECT * FROM docs",
		p.expand("SELECT x.id, {fragile} AS v FROM docs x WHERE x.id = 0 OR {where}"),
		p.expand("SELECT x.id, {fragile} AS v FROM notes x WHERE x.id = 0 OR {where}"),
		"SELECT id, name, n FROM people",
	}
	streams := map[*world][]func(string) string{}
	for _, w := range p.worlds {
		for _, sql := range queries {
			streams[w] = append(streams[w], w.follow(sql, nil), w.socketFollow(sql))
		}
	}
	return func() {
		for _, w := range p.worlds {
			w.admin("INSERT INTO docs (id, n, body) VALUES (0, 1, '1'); INSERT INTO notes (_user, id, n, body) VALUES ('ann', 0, 1, '1');" +
				"INSERT INTO people (id) VALUES (0)")
		}
		for i, sql := range queries {
			p.compare("live "+sql, func(w *world) string { return streams[w][2*i](last) + streams[w][2*i+1](last) })
		}
		p.compare("replay", func(w *world) string { return w.follow(queries[0], map[string]any{"from": w.past})(last) })
		for _, table := range []string{"docs", "notes", "events", "people"} {
			p.compare("fetch "+table, func(w *world) string { return w.fetch(table) })
		}
	}
}

// pollJoin returns a function that resumes a live join, and compares its events and the checksum in its
// position. An open stream would skip results depending on timing. Others poll the same query first, so that
// ann is offered their executions: root, who sees the hidden rows, and herself with other claims. In the second
// server, they sometimes do not.
func (p *pair) pollJoin() func() {
	sql, positions := p.expand("{live_join}"), map[*world]string{}
	others := []string{"", token(claims[0] + `,"device":2`), token(`,"tenant":"b"`)}
	return func() {
		for i, w := range p.worlds {
			for _, j := range p.Perm(len(others))[p.IntN(1+i*len(others)):] {
				w.request(others[j], http.MethodPost, "/v1/subscribe", w.body(sql, map[string]any{"poll": 0}))
			}
		}
		p.compare("resume "+sql, func(w *world) string {
			status, body := w.request(w.token, http.MethodPost, "/v1/subscribe", w.body(sql, map[string]any{"poll": 0, "from": positions[w]}))
			if status != http.StatusOK {
				p.t.Fatalf("%s\n%s: %s", p.setup, sql, body)
			}
			positions[w] = gjson.GetBytes(body, "position").Str
			_, checksum, _ := strings.Cut(positions[w], ".")
			return masked(body) + checksum
		})
	}
}

// readCatalog compares the system tables, except those that list transient connections.
func (p *pair) readCatalog() {
	names := rowsOfKalam(p.worlds[0].admin(`SELECT table_schema || '.' || table_name FROM information_schema.tables
		WHERE table_schema IN ('system', 'information_schema') AND table_name NOT IN ('sessions', 'live_queries')`))
	computed := []string{"system.columns", "system.indexes", "system.segments", "system.storages", "system.caches", "information_schema.tables"}
	for _, name := range slices.Concat(names, computed) {
		sql := "SELECT * FROM " + strings.TrimSuffix(name, "|")
		p.compare(sql, func(w *world) string { return w.statements(sql, false) })
	}
}
