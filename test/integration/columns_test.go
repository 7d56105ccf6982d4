package integration

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

const profiles = `CREATE USER ann PASSWORD 'ann'; CREATE SCHEMA app;
	CREATE TABLE app.p (id INT PRIMARY KEY, name TEXT, pin TEXT, is_admin BOOLEAN DEFAULT false);
	CREATE TABLE app.log (name TEXT, pin TEXT) WITH (type = 'stream');
	INSERT INTO app.p VALUES (1, 'ann', 'SECRET', false);
	GRANT SELECT (id, name), INSERT (id, name), UPDATE (name), SUBSCRIBE, CONSUME, PRODUCE ON app.p TO ann;
	GRANT INSERT (name) ON app.log TO ann`

// TestColumnPrivileges tries the interfaces other than SQL, which package query tests.
func TestColumnPrivileges(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Limits.AddressRequests, c.Auth.RootPassword = 0, "root"
	m := &matrix{start(t, c)}
	m.must(profiles)
	m.testColumnsOfRows()
	m.testColumnsOverKafka()
	m.testColumnsWithTokens()
	m.testDefaultsFromTokens()
	m.testColumnsOfLiveQueries()
	m.testCallerInLiveQueries()

	backup := filepath.Join(t.TempDir(), "backup")
	if out, errs, code := command(t, "", "backup", backup, "--url", m.as("root:root")); code != 0 {
		t.Fatalf("backup: %s%s", out, errs)
	}
	m.stop()
	restored := c
	restored.Server.Data = filepath.Join(t.TempDir(), "restored")
	for _, args := range [][]string{{"restore", backup, "--data", restored.Server.Data}, {"verify", "--data", c.Server.Data}} {
		if out, errs, code := command(t, "", args...); code != 0 {
			t.Fatalf("%s: %s%s", args[0], out, errs)
		}
	}
	for _, m := range []*matrix{{start(t, c)}, {start(t, restored)}} {
		m.expect("ann", "GET /v1/tables/app/p/rows/1", `{"row":{"id":1,"name":"Ann"},`)
		m.expect("ann", `POST /v1/tables/app/p/rows?mode=patch {"id": 1, "is_admin": true}`, `"forbidden"`)
	}
}

// expect sends "METHOD path body" for a user, or with a token. The reply must contain want, and no
// value of the column pin.
func (m *matrix) expect(who, request, want string) {
	m.t.Helper()
	authorization := "Bearer " + who
	if len(who) < 10 {
		authorization = basic(who, who)
	}
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	if reply := m.body(method, path, body, "Authorization", authorization); !strings.Contains(reply, want) || strings.Contains(reply, "SECRET") {
		m.t.Errorf("%s: %s, want %s", request, reply, want)
	}
}

func (m *matrix) testColumnsOfRows() {
	const rows, denied, written = "POST /v1/tables/app/p/rows", `permission denied for column`, `{"row_count":1,`
	for _, c := range [][2]string{
		{"GET /v1/tables/app/p/rows/1", `{"row":{"id":1,"name":"ann"},`},
		{rows + ` {"id": 2, "name": "bob"}`, written},
		{rows + ` {"id": 3, "is_admin": true}`, denied},
		{rows + ` [{"id": 3}, {"id": 4, "IS_ADMIN": true}]`, denied},
		{rows + "?format=csv id,name\n5,eve\n", written},
		{rows + "?format=csv id,is_admin\n6,true\n", denied},
		{rows + `?mode=patch {"id": 1, "name": "Ann"}`, written},
		{rows + `?mode=patch {"id": 1, "pin": null}`, denied},
		{rows + `?mode=upsert {"id": 1, "name": "resets pin"}`, denied},
		{rows + `?mode=upsert {"id": 1, "name": "resets pin", "_version": "*"}`, denied},
		{rows + `?mode=upsert {"id": 7, "name": "new", "_version": null}`, written},
		{rows + `?mode=delete {"id": 1}`, `permission denied for table`},
		{rows + `?rejects=log {"id": "x"}`, `permission denied for table`},
	} {
		m.expect("ann", c[0], c[1])
	}
	conn := m.dial("ann")
	for _, c := range [][2]string{
		{`"type": "row", "key": "1"`, `{"row":{"id":1,"name":"Ann"},`},
		{`"type": "rows", "mode": "patch", "body": [{"id": 2, "name": "Bob"}]`, written},
		{`"type": "rows", "mode": "patch", "body": [{"id": 2, "is_admin": true}]`, denied},
	} {
		if reply := m.exchange(conn, `{"id": "1", "namespace": "app", "table": "p", `+c[0]+`}`, `"status":`); !strings.Contains(reply, c[1]) {
			m.t.Errorf("%s: %s, want %s", c[0], reply, c[1])
		}
	}
	m.expect("root", `POST /v1/sql {"sql": "SELECT count(*), count(pin), bool_or(is_admin) FROM app.p"}`, `[[4,1,false]]`)
	m.must("REVOKE SELECT (id) ON app.p FROM ann")
	m.expect("ann", "GET /v1/tables/app/p/rows/1", denied)
	m.must("GRANT SELECT (id) ON app.p TO ann")
}

func (m *matrix) testColumnsOverKafka() {
	client := m.kafkaUser(scram.Auth{User: "ann", Pass: "ann"}.AsSha256Mechanism())
	produce := func(topic, value string, want error) {
		m.t.Helper()
		ctx, cancel := context.WithTimeout(m.t.Context(), fixture.Patience)
		defer cancel()
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); !errors.Is(err, want) {
			m.t.Errorf("produce %s to %s: %v, want %v", value, topic, err, want)
		}
	}
	consume := func(want error) {
		m.t.Helper()
		fetch := kmsg.NewPtrFetchRequest()
		meta := kmsg.NewPtrMetadataRequest()
		meta.Topics = []kmsg.MetadataRequestTopic{{Topic: new("app.p")}}
		topics, err := meta.RequestWith(m.t.Context(), client)
		if err != nil {
			m.t.Fatal(err)
		}
		fetch.Topics = []kmsg.FetchRequestTopic{{
			Topic: "app.p", TopicID: topics.Topics[0].TopicID, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()},
		}}
		r, err := fetch.RequestWith(m.t.Context(), client.Broker(int(topics.Brokers[0].NodeID)))
		if err != nil || !errors.Is(kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode), want) {
			m.t.Errorf("fetch: %+v, %v, want %v", r, err, want)
		}
	}
	produce("app.log", `{"name": "x"}`, nil)
	produce("app.log", `{"name": "x", "pin": "1"}`, kerr.TopicAuthorizationFailed)
	produce("app.p", `{"id": 1, "name": "resets pin"}`, kerr.TopicAuthorizationFailed)
	consume(kerr.TopicAuthorizationFailed)
	m.must("GRANT SELECT, UPDATE ON app.p TO ann")
	consume(nil)
	produce("app.p", `{"id": 8, "name": "x"}`, nil)
	produce("app.p", `{"id": 8, "is_admin": true}`, kerr.TopicAuthorizationFailed)
	m.must("REVOKE SELECT, UPDATE ON app.p FROM ann") // which leaves no column of either
	consume(kerr.TopicAuthorizationFailed)
	m.must("GRANT SELECT (id, name), UPDATE (name) ON app.p TO ann")
}

// apiToken returns a token of ann with options.
func (m *matrix) apiToken(options string) string {
	m.t.Helper()
	_, body := m.try("root", "CREATE TOKEN FOR ann WITH ("+options+")")
	var reply struct{ Results []struct{ Rows [][]any } }
	if err := json.Unmarshal([]byte(body), &reply); err == nil && len(reply.Results) == 1 {
		for _, cell := range reply.Results[0].Rows[0] {
			if text, _ := cell.(string); strings.HasPrefix(text, "kalam_") {
				return text
			}
		}
	}
	m.t.Fatalf("no token: %s", body)
	return ""
}

func (m *matrix) testColumnsWithTokens() {
	const read, patch = "GET /v1/tables/app/p/rows/1", `POST /v1/tables/app/p/rows?mode=patch {"id": 1, "name": "Ann"}`
	reader, elsewhere := m.apiToken("privileges = 'SELECT'"), m.apiToken("schemas = 'default'")
	m.expect(reader, read, `{"row":{"id":1,"name":"Ann"},`)
	m.expect(reader, "GET /v1/auth/me", `"tables":{"app.p":["SELECT (id, name)"]}`)
	m.expect(reader, patch, `"forbidden"`)
	m.expect(reader, `POST /v1/sql {"sql": "UPDATE app.p SET name = 'x'"}`, `"forbidden"`)
	m.expect(elsewhere, read, `it does not exist, or`)
	m.expect(elsewhere, patch, `"forbidden"`)
}

// signedToken returns a token that the server has signed for a foreign user.
func (m *matrix) signedToken(user, claims string) string {
	m.t.Helper()
	_, body := m.send("root", http.MethodPost, "/v1/auth/token", `{"user": "`+user+`", "claims": `+claims+`}`)
	var reply wire.TokenReply
	if err := json.Unmarshal([]byte(body), &reply); err != nil || reply.Token == "" {
		m.t.Fatalf("no token: %s", body)
	}
	return reply.Token
}

func (m *matrix) testDefaultsFromTokens() {
	m.must(`CREATE TABLE app.notes (id INT PRIMARY KEY, owner UUID DEFAULT current_user_id(), tenant TEXT NOT NULL DEFAULT jwt('org.name'),
			level INT DEFAULT jwt('level'));
		CREATE POLICY mine ON app.notes USING (owner = current_user_id());
		GRANT SELECT, INSERT (id), UPDATE (level), SUBSCRIBE ON app.notes TO authenticated`)
	const id, insert = "0192f0c1-7b00-7000-8000-000000000001", "POST /v1/tables/app/notes/rows "
	kim := m.signedToken(id, `{"org": {"name": "north"}, "level": 3}`)
	lee := m.signedToken(strings.Replace(id, "1", "2", 1), `{}`)
	m.expect(kim, insert+`{"id": 1}`, `{"row_count":1,`)
	m.expect(kim, `POST /v1/sql {"sql": "INSERT INTO app.notes (id) VALUES (2) RETURNING *"}`, `[[2,"`+id+`","north",3]]`)
	m.expect(kim, `POST /v1/sql {"sql": "UPDATE app.notes SET level = 0; UPDATE app.notes SET level = DEFAULT WHERE id = 1; SELECT sum(level)::INT FROM app.notes"}`, `[[3]]`)
	m.expect(kim, `POST /v1/sql {"sql": "SELECT count(*) FROM app.notes WHERE owner = current_user_id()"}`, `[[2]]`)
	m.expect(kim, "GET /v1/tables/app/notes/rows/1", `{"id":1,"owner":"`+id+`","tenant":"north","level":3}`)
	m.testDefaultsOverKafka(kim)
	m.expect(lee, insert+`{"id": 3}`, `"not_null_violation"`)
	m.expect(lee, `POST /v1/sql {"sql": "SELECT count(*) FROM app.notes"}`, `[[0]]`)
	m.expect("ann", insert+`{"id": 3}`, `is not a valid UUID`)
	m.expect("ann", `POST /v1/sql {"sql": "SELECT count(*) FROM app.notes"}`, `[[0]]`)
}

// testDefaultsOverKafka: the rows of a transaction are written when the token is no longer known.
func (m *matrix) testDefaultsOverKafka(token string) {
	m.must(`CREATE TABLE app.events (id INT, tenant TEXT DEFAULT jwt('org.name')) WITH (type = 'stream');
		GRANT INSERT (id), SELECT ON app.events TO authenticated`)
	ctx, cancel := context.WithTimeout(m.t.Context(), fixture.Patience)
	defer cancel()
	mechanism := oauth.Auth{Token: token}.AsMechanism()
	if err := m.kafkaUser(mechanism).ProduceSync(ctx, &kgo.Record{Topic: "app.events", Value: []byte(`{"id": 1}`)}).FirstErr(); err != nil {
		m.t.Error(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(m.kafka), kgo.SASL(mechanism), kgo.DisableClientMetrics(), kgo.TransactionalID("events"))
	if err != nil {
		m.t.Fatal(err)
	}
	defer client.Close()
	if err = client.BeginTransaction(); err == nil {
		err = client.ProduceSync(ctx, &kgo.Record{Topic: "app.events", Value: []byte(`{"id": 2}`)}).FirstErr()
	}
	if !errors.Is(err, kerr.PolicyViolation) {
		m.t.Errorf("in a transaction: %v", err)
	}
	m.expect(token, `POST /v1/sql {"sql": "SELECT * FROM app.events"}`, `[[1,"north"]]`)
}

func poll(sql string) string { return "GET /v1/subscribe?poll=0&sql=" + url.QueryEscape(sql) }

// subscribed returns a WebSocket with a live query, and its events up to ready.
func (m *matrix) subscribed(authorization, sql string) (*websocket.Conn, string) {
	m.t.Helper()
	conn, _, err := websocket.Dial(m.t.Context(), m.url+"/v1/ws", &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {authorization}}})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = conn.CloseNow() })
	return conn, m.exchange(conn, `{"type": "subscribe", "id": "1", "body": {"sql": "`+sql+`"}}`, `"event":"ready"`, `"error"`)
}

func (m *matrix) testColumnsOfLiveQueries() {
	m.must(`CREATE TABLE app.live (pin TEXT PRIMARY KEY, name TEXT, n INT, more TEXT); INSERT INTO app.live VALUES ('SECRET', 'a', 1, 'SECRET');
		GRANT SELECT (name, n), SUBSCRIBE ON app.live TO ann`)
	m.expect("root", poll("SELECT name FROM app.live WHERE more > ''"), `{"name":"a"}`) // which others may then share
	for _, sql := range []string{
		"SELECT * FROM app.live", "SELECT upper(PIN) AS name FROM app.live", "SELECT name FROM app.live WHERE more > ''",
		"SELECT name FROM app.live ORDER BY more LIMIT 1", "SELECT count(*) FROM app.live GROUP BY more", "SELECT max(more) FROM app.live",
		"SELECT count(*) FILTER (WHERE more > '') AS c FROM app.live", "SELECT name FROM app.live GROUP BY name HAVING max(pin) > ''",
	} {
		m.expect("ann", poll(sql), "permission denied for column")
	}
	subscriber := m.apiToken("privileges = 'SUBSCRIBE'")
	m.expect(subscriber, poll("SELECT name FROM app.live"), `{"name":"a"}`)
	m.expect(subscriber, poll("SELECT more FROM app.live"), "permission denied for column")

	ann := basic("ann", "ann")
	names, _ := m.subscribed(ann, "SELECT name FROM app.live")
	sums, _ := m.subscribed(ann, "SELECT sum(n) FROM app.live")
	m.must("UPDATE app.live SET more = 'SECRET too'; REVOKE SELECT (n) ON app.live FROM ann")
	m.want(m.read(sums, `"event":"error"`), `permission denied for column \"n\"`)
	m.must("UPDATE app.live SET name = 'b'")
	if got := m.read(names, `"b"`, `"event":"error"`); strings.Count(got, `"event":"update"`) != 1 || strings.Contains(got, "SECRET") {
		m.t.Errorf("after changes of a hidden and a readable column: %s", got)
	}
	m.must("ALTER TABLE app.live RENAME name TO title; ALTER TABLE app.live RENAME more TO name; UPDATE app.live SET name = 'SECRET again'")
	if got := m.read(names, "SECRET", `"event":"error"`); strings.Contains(got, "SECRET") {
		m.t.Errorf("after a hidden column got the name: %s", got)
	}

	// Without any column, SUBSCRIBE does not cover all of them again.
	counts, _ := m.subscribed(ann, "SELECT count(*) FROM app.live")
	m.must("REVOKE SELECT (title) ON app.live FROM ann")
	m.want(m.read(counts, `"event":"error"`), `"forbidden"`)
	m.expect("ann", poll("SELECT * FROM app.live"), `"forbidden"`)
	m.must("REVOKE ALL ON app.live FROM ann; GRANT SUBSCRIBE ON app.live TO ann")
	m.expect("ann", poll("SELECT n FROM app.live"), `{"n":1}`)
}

func (m *matrix) testCallerInLiveQueries() {
	const id = "0192f0c1-7b00-7000-8000-000000000001"
	m.must(`CREATE TABLE app.inbox (id INT PRIMARY KEY, reader UUID, tenant TEXT); GRANT SUBSCRIBE ON app.inbox TO authenticated;
		INSERT INTO app.inbox VALUES (1, '` + id + `', 'north'), (2, uuid_v7(), 'south')`)
	north, south := m.signedToken(id, `{"tenant": "north"}`), m.signedToken(id, `{"tenant": "south"}`)
	m.expect(north, poll("SELECT count(*) AS c, min(id) AS m FROM app.inbox WHERE reader = current_user_id()"), `{"c":1,"m":1}`)
	m.expect("ann", poll("SELECT current_user AS me FROM app.inbox"), `{"me":"ann"}`)
	const sql = "SELECT id FROM app.inbox WHERE tenant = jwt('tenant')"
	conn, first := m.subscribed("Bearer "+north, sql)
	_, second := m.subscribed("Bearer "+south, sql)
	renewed := m.exchange(conn, `{"type": "auth", "id": "2", "token": "`+south+`"}`, `"event":"ready"`, `"error"`)
	m.want(renewed, `"event":"reset"`)
	for _, c := range [][2]string{{first, `{"id":1}`}, {second, `{"id":2}`}, {renewed, `{"id":2}`}} {
		if !strings.Contains(c[0], c[1]) || strings.Count(c[0], `"event":"row"`) != 1 {
			m.t.Errorf("%s\nwant the row %s", c[0], c[1])
		}
	}
}
