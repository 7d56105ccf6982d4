package http

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// resumeModel models a live query client and all state that can change while it is disconnected.
type resumeModel struct {
	t      *testing.T
	random *rand.Rand
	client foldingClient

	clusters           [2]*modelCluster // the client uses the first
	user, tenant, role string
	token              int // a claim that no policy reads
	query              string
	param              int
	stored             bool // the server has the client's position under its name
}

// modelCluster is a server with the table app.t.
type modelCluster struct {
	*stack
	extra   []string // columns that only * selects
	columns int      // total number of extra columns created
}

var (
	modelUsers   = []string{"ann", "bob"}
	modelGroups  = []string{"a", "b", "c"} // tenants and rooms
	modelQueries = []string{
		"SELECT * FROM app.t WHERE n >= $1",
		"SELECT id, n FROM app.t WHERE n >= $1",
		"SELECT id, n FROM app.t WHERE n < $1 + 5",
		"SELECT id, n FROM app.t WHERE n >= $1 AND (owner = current_user_id() OR room = jwt('tenant'))",
		"SELECT room, count(*) AS c, max(n) AS top FROM app.t WHERE n >= $1 GROUP BY room",
		"SELECT count(*) AS c FROM app.t WHERE n >= $1",
		"SELECT * FROM app.t WHERE n >= $1 ORDER BY n DESC, id LIMIT 3",
	}
	modelPolicies = []string{
		"tenant = jwt('tenant')",
		"owner = current_user_id()",
		"room IN (SELECT room FROM app.members WHERE member = current_user_id())",
		"n > 2 AND EXISTS (SELECT 1 FROM app.members m WHERE m.member = current_user_id() AND m.room = t.room)",
	}
)

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// modelChange is a step of the model.
type modelChange struct {
	name      string
	apply     func(*resumeModel)
	connected bool // also applies to an open live query
	harmless  bool // it must not cause a reset
}

var modelChanges = []modelChange{
	{"rows", (*resumeModel).writeRows, true, true},
	{"token", func(m *resumeModel) { m.token++; m.writeRows() }, false, true},
	{"user", func(m *resumeModel) { m.user, m.stored = pick(m.random, modelUsers), false }, false, false},
	{"claim", func(m *resumeModel) { m.tenant = pick(m.random, modelGroups) }, false, false},
	{"role claim", func(m *resumeModel) { m.role = pick(m.random, []string{"", "team", "staff"}) }, false, false},
	{"role", func(m *resumeModel) { m.either("GRANT staff TO team", "REVOKE staff FROM team") }, true, false},
	{"policy", func(m *resumeModel) { m.sql("ALTER POLICY p ON app.t USING (%s)", pick(m.random, modelPolicies)) }, true, false},
	{"row security", func(m *resumeModel) {
		m.either("ALTER TABLE app.t ENABLE ROW LEVEL SECURITY", "ALTER TABLE app.t DISABLE ROW LEVEL SECURITY")
	}, true, false},
	{"membership", (*resumeModel).changeMembers, true, false},
	{"rows and membership", func(m *resumeModel) { m.writeRows(); m.changeMembers(); m.writeRows() }, true, false},
	{"query", func(m *resumeModel) { m.query, m.stored = pick(m.random, modelQueries), false }, false, false},
	{"parameter", func(m *resumeModel) { m.param, m.stored = m.random.IntN(4), false }, false, false},
	{"drop table", func(m *resumeModel) { m.sql("DROP TABLE app.t CASCADE"); m.createTable(); m.stored = false }, false, false},
	{"swap table", (*resumeModel).swapTable, false, false},
	{"add column", (*resumeModel).addColumn, false, false},
	{"alter column", (*resumeModel).alterColumn, false, false},
	{"cluster", func(m *resumeModel) { m.clusters[0], m.clusters[1], m.stored = m.clusters[1], m.clusters[0], false }, false, false},
}

// TestResumeModel disconnects a live query, changes something, resumes it and compares the rows of
// its client with those of SELECT.
func TestResumeModel(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	m := newResumeModel(t)
	m.connect(false)
	for range seed.Count(t, 120) {
		harmless, resets := true, m.client.resets
		for range 1 + m.random.IntN(2) {
			change := pick(m.random, modelChanges)
			t.Logf("change: %s", change.name)
			change.apply(m)
			harmless = harmless && change.harmless
		}
		if m.connect(harmless); harmless && m.client.resets != resets {
			t.Fatal("the client got a reset although only rows or its token have changed")
		}
	}
}

func newResumeModel(t *testing.T) *resumeModel {
	m := &resumeModel{t: t, random: seed.Rand(t), client: foldingClient{t: t, rows: rowBag{}}, user: "ann", tenant: "a", query: modelQueries[0]}
	for range m.clusters {
		m.clusters[0], m.clusters[1] = &modelCluster{stack: newStack(t, RequestLimits{})}, m.clusters[0]
		m.sql(`CREATE SCHEMA app; CREATE ROLE staff; CREATE ROLE team; GRANT SELECT, SUBSCRIBE ON SCHEMA app TO authenticated;
			CREATE TABLE app.members (member TEXT, room TEXT, PRIMARY KEY (member, room)); INSERT INTO app.members VALUES ('ann', 'a'), ('bob', 'b')`)
		m.createTable()
	}
	return m
}

// connect resumes the live query until the client's rows match SELECT. Unless brief is set, it may
// then apply another change while connected.
func (m *resumeModel) connect(brief bool) {
	login := identity.Login{Foreign: true, Role: m.role, Claims: fmt.Sprintf(`{"tenant":%q,"jti":%d}`, m.tenant, m.token)}
	s := m.clusters[0].serveAs(m.t, identity.Caller{Name: m.user, Access: identity.Connect | identity.Select | identity.Subscribe, Login: login})
	q := wire.SubscribeRequest{SQL: m.query, Params: []json.RawMessage{encode(m.param)}, From: m.client.position}
	if m.random.IntN(2) == 0 {
		q.Name, q.Ack, q.Replace = "model", "client", true
		if m.stored {
			q.From = ""
		}
	}
	transport := m.random.IntN(len(liveTransports))
	m.t.Logf("connect by %d as %s %+v: %s", transport, m.user, login, encode(q))
	c := liveTransports[transport](m.t, s, q)
	defer c.close()
	m.client.foldUntil(c, bagOf(s.sql(m.query, m.param)))
	if change := pick(m.random, modelChanges); change.connected && !brief {
		m.t.Logf("change while connected: %s", change.name)
		change.apply(m)
		if want := bagOf(s.sql(m.query, m.param)); fmt.Sprint(want) != fmt.Sprint(m.client.rows) {
			m.client.foldUntil(c, want)
		}
	}
	// The rows can match before the last change has arrived. Move past it, so that it cannot cause
	// a reset in the next step.
	m.client.foldUntil(overPolls(m.t, s, wire.SubscribeRequest{SQL: q.SQL, Params: q.Params, From: m.client.position}), m.client.rows)
	if m.stored = q.Name != ""; m.stored {
		s.post("/v1/subscriptions/model/ack", wire.Ack{Position: m.client.position})
	}
}

// post posts JSON that must be accepted.
func (s *stack) post(path string, body any) {
	s.t.Helper()
	if a := s.do(http.MethodPost, path, strings.NewReader(string(encode(body)))); a.status != http.StatusOK {
		s.t.Fatalf("%s: status %d, %s", path, a.status, a.body)
	}
}

func (m *resumeModel) sql(format string, args ...any) {
	m.t.Helper()
	m.clusters[0].sql(fmt.Sprintf(format, args...))
}

func (m *resumeModel) either(statements ...string) { m.sql("%s", pick(m.random, statements)) }

func (m *resumeModel) createTable() {
	m.clusters[0].extra = nil
	m.sql(`CREATE TABLE app.t (id INT PRIMARY KEY, tenant TEXT, room TEXT, owner TEXT, n INT);
		CREATE POLICY p ON app.t FOR SELECT USING (%s); CREATE POLICY staff ON app.t FOR SELECT TO staff USING (true)`, pick(m.random, modelPolicies))
	m.writeRows()
	m.writeRows()
}

func (m *resumeModel) swapTable() {
	m.sql("DROP TABLE IF EXISTS app.before CASCADE; ALTER TABLE app.t RENAME TO before")
	m.createTable()
}

func (m *resumeModel) writeRows() {
	var rows []string
	for _, id := range m.random.Perm(12)[:4] {
		rows = append(rows, fmt.Sprintf("(%d, '%s', '%s', '%s', %d)", id, pick(m.random, modelGroups), pick(m.random, modelGroups), pick(m.random, modelUsers), m.random.IntN(10)))
	}
	m.sql(`DELETE FROM app.t WHERE id = %d; INSERT INTO app.t (id, tenant, room, owner, n) VALUES %s
		ON CONFLICT (id) DO UPDATE SET tenant = excluded.tenant, room = excluded.room, n = excluded.n`, m.random.IntN(12), strings.Join(rows, ", "))
}

func (m *resumeModel) changeMembers() {
	room := pick(m.random, modelGroups)
	m.either(fmt.Sprintf("INSERT INTO app.members VALUES ('%s', '%s') ON CONFLICT DO NOTHING", m.user, room),
		fmt.Sprintf("DELETE FROM app.members WHERE member = '%s' AND room = '%s'", m.user, room))
}

func (m *resumeModel) addColumn() {
	c := m.clusters[0]
	c.columns++
	name := fmt.Sprint("c", c.columns)
	m.sql("ALTER TABLE app.t ADD COLUMN %s INT; UPDATE app.t SET %[1]s = id WHERE n > 4", name)
	c.extra = append(c.extra, name)
}

// alterColumn renames a column, drops it, or replaces it by an empty one with the same name.
func (m *resumeModel) alterColumn() {
	c := m.clusters[0]
	if len(c.extra) == 0 {
		m.addColumn()
		return
	}
	switch name := c.extra[0]; m.random.IntN(3) {
	case 0:
		m.sql("ALTER TABLE app.t RENAME COLUMN %s TO %[1]sr", name)
		c.extra[0] += "r"
	case 1:
		m.sql("ALTER TABLE app.t DROP COLUMN %s", name)
		c.extra = c.extra[1:]
	default:
		m.sql("ALTER TABLE app.t DROP COLUMN %s; ALTER TABLE app.t ADD COLUMN %[1]s INT", name)
	}
}
