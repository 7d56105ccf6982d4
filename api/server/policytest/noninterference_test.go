package policytest

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/seed"
)

// TestNonInterference sends the same random requests of ann to two servers that differ only in rows
// that are hidden from her, in the changes of these rows, and in what is flushed. She must get the
// same results, errors, counts, plans and events from both, on every interface. The exceptions are
// those under "Not protected" in docs/security.md; see unprotected and requestRules.
func TestNonInterference(t *testing.T) {
	t.Parallel()
	rules := conditions()
	maps.Copy(rules, hiddenRules())
	maps.Copy(rules, requestRules())
	p := &pair{t: t, drawer: drawer{seed.Rand(t), rules}, worlds: [2]*world{{node: startNode(t)}, {node: startNode(t)}}}
	for round := range seed.Count(t, 3) {
		p.begin(fmt.Sprint("s", round))
		finish := p.follow()
		for range 60 {
			p.step()
		}
		finish()
		if round%10 == 0 {
			p.readCatalog()
		}
	}
}

// pair is two servers.
type pair struct {
	drawer
	t      *testing.T
	worlds [2]*world
	setup  string // what they have in common
}

// begin gives the servers new tables, policies and rows.
func (p *pair) begin(schema string) {
	p.setup = p.scenario()
	token := token(p.pick(claims...))
	for _, w := range p.worlds {
		w.useNewSchema(schema)
		w.token, w.past = token, w.admin(p.setup+p.hiddenRows()+"SELECT 1").Position
	}
}

// compare fails the test if ann can tell the servers apart by a request.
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
		p.compare("GET "+table+" "+key, func(w *world) string { return w.route(http.MethodGet, table, "/"+key, "") })
	case 1, 2, 3:
		mode, body, _ := strings.Cut(p.expand("{rows}"), " ")
		p.compare(mode+" "+table+" "+body, func(w *world) string { return w.route(http.MethodPost, table, "?mode="+mode, body) })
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
		sql := p.expand("{sql}")
		p.compare(sql, func(w *world) string { return w.statements(sql) })
	}
}

// follow opens live queries. The function that it returns compares their events, and the topics.
func (p *pair) follow() (finish func()) {
	const last = `"id":0,`
	queries := []string{
		"SELECT * FROM docs",
		p.expand("SELECT x.id, {fragile} AS v FROM docs x WHERE x.id = 0 OR {where}"),
		p.expand("SELECT x.id, {fragile} AS v FROM notes x WHERE x.id = 0 OR {where}"),
	}
	streams := map[*world][]func(string) string{}
	for _, w := range p.worlds {
		for _, sql := range queries {
			streams[w] = append(streams[w], w.follow(sql, nil))
		}
	}
	return func() {
		for _, w := range p.worlds {
			w.admin("INSERT INTO docs (id, n, body) VALUES (0, 1, '1'); INSERT INTO notes (_user, id, n, body) VALUES ('ann', 0, 1, '1')")
		}
		for i, sql := range queries {
			p.compare("live "+sql, func(w *world) string { return streams[w][i](last) })
		}
		p.compare("replay", func(w *world) string { return w.follow(queries[0], map[string]any{"from": w.past})(last) })
		for _, table := range []string{"docs", "notes", "events"} {
			p.compare("fetch "+table, func(w *world) string { return w.fetch(table) })
		}
	}
}

// readCatalog reads the tables of the server, except those of connections, which come and go.
func (p *pair) readCatalog() {
	names := rowsOfKalam(p.worlds[0].admin(`SELECT table_schema || '.' || table_name FROM information_schema.tables
		WHERE table_schema IN ('system', 'information_schema') AND table_name NOT IN ('sessions', 'live_queries')`))
	computed := []string{"system.columns", "system.indexes", "system.segments", "system.storages", "system.caches", "information_schema.tables"}
	for _, name := range slices.Concat(names, computed) {
		sql := "SELECT * FROM " + strings.TrimSuffix(name, "|")
		p.compare(sql, func(w *world) string { return w.statements(sql) })
	}
}
