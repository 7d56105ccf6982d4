package integration

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// The matrix says for every statement, route, message of a WebSocket, API key of Kafka's protocol and
// system table which right it takes, and tries each on behalf of every kind of caller. Those that get
// at rows have doors too: see matrixrows_test.go. What is missing from it fails the test.

// actors are the callers, with what they may do on the schema app and elsewhere.
func actors() map[string]identity.Access {
	const user = identity.Public | identity.Connect
	return map[string]identity.Access{
		"anonymous": identity.Public,
		"plain":     user,
		"reader":    user | identity.Select | identity.Subscribe | identity.Consume,
		"writer":    user | identity.Write | identity.Produce,
		"owner":     user | identity.OnSchemas,
		"watcher":   user | identity.Monitor,
		"root":      ^identity.Access(0),
	}
}

const actorsOnSchema = `
CREATE SCHEMA app;
CREATE TABLE app.t (id INT PRIMARY KEY, body TEXT);
CREATE TABLE app.notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user');
CREATE VIEW app.v AS SELECT body FROM app.t;
CREATE INDEX ix ON app.t (body);
CREATE TYPE app.e AS ENUM ('a');
CREATE SEQUENCE app.s;
CREATE POLICY p ON app.notes USING (true);
INSERT INTO app.t VALUES (1, 'one');
GRANT SELECT, SUBSCRIBE, CONSUME ON SCHEMA app TO reader;
GRANT INSERT, UPDATE, DELETE, PRODUCE ON SCHEMA app TO writer`

type matrix struct{ *served }

// TestMatrix has a server on which everybody signs in with the own name as password. Its parts are
// in files that begin with matrix.
func TestMatrix(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Limits.AddressRequests = 0 // the test sends more than people do
	c.Auth.RootPassword = "root"
	m := &matrix{start(t, c)}
	for name := range actors() {
		if name != "root" && name != "anonymous" {
			m.must("CREATE USER " + name + " PASSWORD '" + name + "'")
		}
	}
	m.must("CREATE ROLE anonymous; CREATE ROLE other; GRANT monitor TO watcher")
	for _, part := range []struct {
		name string
		test func(*matrix)
	}{
		{"routes", (*matrix).testRoutes},
		{"messages", (*matrix).testMessages},
		{"keys", (*matrix).testAPIKeys},
		{"system", (*matrix).testSystemTables},
		{"unknown", (*matrix).testUnknown},
		{"statements", (*matrix).testStatements},
		{"rows", (*matrix).testRows},
		{"conditions", (*matrix).testConditions},
	} {
		t.Run(part.name, func(t *testing.T) {
			s := *m.served
			s.t = t
			one := &matrix{&s}
			one.reset()
			part.test(one)
		})
	}
}

// reset makes the schema anew.
func (m *matrix) reset() {
	m.t.Helper()
	m.must("DROP SCHEMA IF EXISTS app CASCADE; DROP SCHEMA IF EXISTS made CASCADE; DROP ROLE IF EXISTS made; REVOKE other FROM plain")
	m.makeSchema(actorsOnSchema)
	m.must("INSERT INTO app.notes VALUES (1, 'hidden')")
}

// makeSchema runs statements that make a schema, which then is owner's.
func (m *matrix) makeSchema(sql string) {
	m.t.Helper()
	m.must("ALTER ROLE owner SUPERUSER")
	if code, body := m.try("owner", sql); code != "" {
		m.t.Fatalf("owner: %s", body)
	}
	m.must("ALTER ROLE owner NOSUPERUSER")
}

func (m *matrix) must(sql string) {
	m.t.Helper()
	if code, body := m.try("root", sql); code != "" {
		m.t.Fatalf("%s: %s", sql, body)
	}
}

// try runs statements for an actor and returns the code of the error, "" if there is none.
func (m *matrix) try(actor, sql string) (code, body string) {
	m.t.Helper()
	request, _ := json.Marshal(wire.SQLRequest{SQL: sql})
	return m.send(actor, http.MethodPost, "/v1/sql", string(request))
}

// registryCode finds the code of an error of the schema registry.
var registryCode = regexp.MustCompile(`"error_code":(\d+)`)

var errorCode = regexp.MustCompile(`"error":\{"code":"(\w+)"`)

func (m *matrix) send(actor, method, path, body string) (code, reply string) {
	m.t.Helper()
	var header []string
	if actor != "anonymous" {
		header = []string{"Authorization", basic(actor, actor)}
	}
	reply = m.body(method, path, body, header...)
	if found := errorCode.FindStringSubmatch(reply); found != nil {
		code = found[1]
	}
	if found := registryCode.FindStringSubmatch(reply); found != nil {
		code = map[string]string{"401": "unauthorized", "403": "forbidden"}[found[1]]
	}
	return code, reply
}

// need is an entry of the matrix.
type need struct {
	access identity.Access // all of it, or with any one of it
	any    bool
	sql    string
	gives  string // code of the error that those get who may, since the entry asks for nothing that exists
}

func (n *need) allows(has identity.Access) bool {
	if n.any {
		return has&n.access != 0
	}
	return has&n.access == n.access
}

// statements has an entry for each type of statement in query/parse.
func statements() map[string]need {
	const read, user = identity.Select, identity.Connect
	return map[string]need{
		"AlterPolicy":    {access: identity.Own, sql: `ALTER POLICY p ON app.notes USING (id > 0)`},
		"AlterRole":      {access: identity.Admin, sql: `ALTER ROLE other BYPASSRLS`},
		"AlterStorage":   {access: identity.Admin, sql: `ALTER STORAGE none RESET (region)`, gives: "not_found"},
		"CheckStorage":   {access: identity.Admin, sql: `STORAGE CHECK none`, gives: "not_found"},
		"Connector":      {access: identity.Admin, sql: `DROP WEBHOOK IF EXISTS none`},
		"CreateStorage":  {access: identity.Admin, sql: `CREATE STORAGE made WITH (url = '')`, gives: "invalid_definition"},
		"DropStorage":    {access: identity.Admin, sql: `DROP STORAGE IF EXISTS none`},
		"AlterTable":     {access: identity.Own, sql: `ALTER TABLE app.t ADD COLUMN more INT`},
		"AlterView":      {access: identity.Own, sql: `ALTER VIEW app.v SET (security_invoker = true)`},
		"Postgres":       {access: identity.Admin, sql: `ALTER DATABASE kalam RESET ALL`},
		"ClearCache":     {access: identity.Admin, sql: `CLEAR CACHE`},
		"CreateDerived":  {access: identity.Create | identity.Own, sql: `CREATE QUEUE app.made AS SELECT id FROM app.t`},
		"CreateSequence": {access: identity.Create, sql: `CREATE SEQUENCE app.made`},
		"AlterSequence":  {access: identity.Own, sql: `ALTER SEQUENCE app.s RESTART`},
		"DropSequence":   {access: identity.Own, sql: `DROP SEQUENCE app.s`},
		"Comment":        {access: identity.Own, sql: `COMMENT ON TABLE app.t IS 'text'`},
		"CreateIndex":    {access: identity.Own, sql: `CREATE INDEX made ON app.notes (body)`},
		"CreatePolicy":   {access: identity.Own, sql: `CREATE POLICY made ON app.t USING (true)`},
		"CreateRole":     {access: identity.Admin, sql: `CREATE ROLE made`},
		"CreateSchema":   {access: identity.Admin, sql: `CREATE SCHEMA made`},
		"CreateTable":    {access: identity.Create, sql: `CREATE TABLE app.made (id INT PRIMARY KEY)`},
		"CreateTableAs":  {access: identity.Create | read, sql: `CREATE TABLE app.made (PRIMARY KEY (id)) AS SELECT id FROM app.t`},
		"CreateToken":    {access: user, sql: `CREATE TOKEN`},
		"CreateTopic":    {access: identity.Admin, sql: `CREATE TOPIC created`},
		"Decode":         {access: read, sql: `DECODE SELECT * FROM app.t`},
		"CreateType":     {access: identity.Create, sql: `CREATE TYPE app.made AS ENUM ('a')`},
		"AlterType":      {access: identity.Create, sql: `ALTER TYPE app.e ADD VALUE 'b'`},
		"DropType":       {access: identity.Create, sql: `DROP TYPE app.e`},
		"CreateView":     {access: identity.Create | read, sql: `CREATE VIEW app.made AS SELECT id FROM app.t`},
		"Delete":         {access: identity.Delete | read, sql: `DELETE FROM app.t WHERE id = 5`},
		"Describe":       {access: identity.OnTables, any: true, sql: `DESCRIBE app.t`},
		"DropIndex":      {access: identity.Own, sql: `DROP INDEX app.ix`},
		"DropPolicy":     {access: identity.Own, sql: `DROP POLICY p ON app.notes`},
		"DropRole":       {access: identity.Admin, sql: `DROP ROLE IF EXISTS made`},
		"DropSchema":     {access: identity.Own, sql: `DROP SCHEMA app CASCADE`},
		"DropSeveral":    {access: identity.Own, sql: `DROP TABLE app.t, app.t CASCADE`},
		"DropTable":      {access: identity.Own, sql: `DROP TABLE app.t CASCADE`},
		"DropToken":      {access: user, sql: `DROP TOKEN IF EXISTS 'none'`},
		"DropView":       {access: identity.Own, sql: `DROP VIEW app.v`},
		"ExecuteAs":      {access: identity.Impersonate, sql: `EXECUTE AS USER 'u1' (SELECT 1)`},
		"Explain":        {access: read, sql: `EXPLAIN SELECT * FROM app.t`},
		"Purge":          {access: identity.Own, sql: `PURGE FROM app.t WHERE false`},
		"CompactTable":   {access: identity.Flush, sql: `COMPACT TABLE app.t`},
		"FlushTable":     {access: identity.Flush, sql: `FLUSH TABLE app.t`},
		"UndropTables":   {access: user, sql: `UNDROP TABLE app.none`, gives: "unknown_table"},
		"UndropColumn":   {access: identity.Own, sql: `UNDROP COLUMN none FROM app.t`, gives: "unknown_column"},
		"UndropRows":     {access: identity.Own, sql: `UNDROP ROWS FROM app.t SINCE now()`},
		"ClearDropped":   {access: user, sql: `CLEAR DROPPED TABLES`},
		"RepairTable":    {access: identity.Own, sql: `REPAIR TABLE app.t`},
		"Grant":          {access: identity.Own, sql: `GRANT SELECT ON app.t TO other`},
		"GrantRole":      {access: identity.Admin, sql: `GRANT other TO plain`},
		"RotateTokenKey": {access: identity.Admin, sql: `ALTER TOKEN KEY ROTATE`},
		"Insert":         {access: identity.Insert, sql: `INSERT INTO app.t VALUES (1, 'two') ON CONFLICT DO NOTHING`},
		"KillJob":        {access: user, sql: `KILL JOB 'none'`, gives: "unknown_job"},
		"KillQuery":      {access: user, sql: `KILL QUERY 1`, gives: "not_found"},
		"KillLiveQuery":  {access: user, sql: `KILL LIVE QUERY 'none'`, gives: "unknown_live_query"},

		"ClearStatistics": {access: identity.Admin, sql: `CLEAR STATISTICS`},
		"Merge": {access: identity.Update | read, sql: `MERGE INTO app.t USING (SELECT 1 AS n) s ON t.id = s.n
			WHEN MATCHED THEN UPDATE SET body = 'merged'`},

		"DefaultPrivileges": {access: identity.Create, sql: `ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT SELECT ON TABLES TO other`},

		"SetSetting":   {access: user, sql: `RESET ALL`},
		"ShowSetting":  {access: user, sql: `SHOW ALL`},
		"Prepare":      {access: read, sql: `PREPARE p AS SELECT * FROM app.t; DEALLOCATE p`},
		"Execute":      {access: user, sql: `EXECUTE none`, gives: "unknown_statement"},
		"Deallocate":   {access: user, sql: `DEALLOCATE ALL`},
		"Rebuild":      {access: identity.Own, sql: `REFRESH MATERIALIZED VIEW app.t`, gives: "unsupported"},
		"ResetOffsets": {access: identity.Consume, sql: `ALTER CONSUMER GROUP 'reset' RESET TOPIC 'app.t' TO LATEST`},
		"Select":       {access: read, sql: `SELECT * FROM app.t`},
		"SetOwner":     {access: identity.Admin, sql: `ALTER TABLE app.t OWNER TO other`},
		"Show":         {access: read, sql: `SHOW STATS FOR TABLE app.t`},
		"ShowCreate":   {access: identity.OnTables, any: true, sql: `SHOW CREATE TABLE app.t`},
		"Subscribe":    {access: user, sql: `SUBSCRIBE TO SELECT * FROM app.t`, gives: "unsupported"},
		"Take":         {access: identity.Update | read, sql: `TAKE 1 FROM app.t`, gives: "unsupported"},
		"Transaction":  {access: user, sql: `BEGIN; SELECT 1; COMMIT`},
		"Truncate":     {access: identity.Delete, sql: `TRUNCATE app.t`},
		"Update":       {access: identity.Update | read, sql: `UPDATE app.t SET body = 'x' WHERE id = 1`},
	}
}

// isRefusal reports whether a code is the answer to callers who may not do something, or may not know of it.
func isRefusal(code string) bool {
	return slices.Contains([]string{"forbidden", "unauthorized", "unknown_table"}, code)
}

// inSource returns what a pattern finds in the source of a package.
func inSource(t *testing.T, folder, pattern string) (found []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "..", folder, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no source in %s: %v", folder, err)
	}
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
			found = append(found, strings.Join(m[1:], "."))
		}
	}
	return found
}

func (m *matrix) testStatements() {
	all := statements()
	for _, kind := range inSource(m.t, "query/parse", `(?m)^func \((\w+)\) statement\(\)`) {
		n, known := all[kind]
		if !known {
			m.t.Errorf("the matrix has no entry for the statement %s: say which right it takes", kind)
			continue
		}
		checkDoors(m.t, statementDoors(), kind, n.access)
		for actor, has := range actors() {
			code, body := m.try(actor, n.sql)
			may := n.allows(has)
			if may && code != n.gives || !may && !isRefusal(code) {
				m.t.Errorf("%s: %s (may: %t) gets %.300s", n.sql, actor, may, body)
			}
			if may && n.access&(identity.Create|identity.Own|identity.Admin) != 0 {
				m.reset()
			}
		}
	}
}

// testUnknown compares the errors about a table on which the caller has no right with
// those about one that does not exist.
func (m *matrix) testUnknown() {
	for kind, n := range statements() {
		if !strings.Contains(n.sql, "app.t") && !strings.Contains(n.sql, "app.v") {
			continue
		}
		hidden := regexp.MustCompile(`\bapp\.[tv]\b`).ReplaceAllString(n.sql, "app.x")
		_, there := m.try("plain", n.sql)
		_, missing := m.try("plain", hidden)
		if there = regexp.MustCompile(`\bapp\.[tv]\b`).ReplaceAllString(there, "app.x"); there != missing {
			m.t.Errorf("%s: plain gets\n%s\nand for a table that does not exist\n%s", kind, there, missing)
		}
	}
}

// forEverybody are the system tables that show all users what concerns them. The others are for
// those who watch over the server.
func forEverybody() []string {
	return []string{
		"system.constraints", "system.types", "system.objects", "system.schedules", "system.schedule_runs", "system.connectors", "system.connector_tables",
		"system.materialized_views", "system.view_errors", "system.dependencies", "system.table_activity", "system.history_starts",
		"system.namespaces", "system.tables", "system.views", "system.jobs", "system.live_queries", "system.roles", "system.role_members",
		"system.grants", "system.tokens", "system.acls", "system.columns", "system.indexes", "system.sessions", "system.subscriptions", "system.users",
		"system.comments", "system.table_groups", "system.running_statements", "system.statement_statistics", "information_schema.sequences",
		"information_schema.table_constraints", "information_schema.key_column_usage", "information_schema.schemata",
		"information_schema.tables", "information_schema.views", "information_schema.columns", "information_schema.column_privileges",
	}
}

func forWatchers() []string {
	return []string{
		"system.settings", "system.storages", "system.segments", "system.raft_groups", "system.raft_replicas", "system.caches", "system.schema_history",
		"system.consumer_groups", "system.pending_offsets", "system.group_members", "system.transactions", "system.data_files", "system.flushed",
		"system.superseded", "system.removed", "system.lake_snapshots", "system.log_starts", "system.nodes",
		"system.cluster", "system.policies", "system.audit_log", "system.schemas", "system.schema_versions", "system.schema_settings",
		"system.purges", "system.log_positions", "system.lock_waits", "system.slowdowns", "system.sequences", "system.sequence_counters",
	}
}

func (m *matrix) testSystemTables() {
	private := []string{"credentials", "dropped_tables", "stored_objects", "stored_runs", "call_results", "notifications", "added_groups", "stored_progress", "stored_migrations"}
	tables := inSource(m.t, "query/describe", `Namespace: "(\w+)", Name: "(\w+)"`)
	for _, name := range inSource(m.t, "materializer/catalog", `systemTable\(System\w+, "(\w+)"`) {
		if !slices.Contains(private, name) && name != "definitions" { // nobody can name them, one group has no definitions
			tables = append(tables, "system."+name)
		}
	}
	if len(tables) < 30 {
		m.t.Fatalf("these are not all: %q", tables)
	}
	// what is root's own: a token and a live query
	m.must("CREATE TOKEN 'of root'")
	if code, body := m.send("root", http.MethodPost, "/v1/subscribe", `{"poll": 0, "name": "it", "sql": "SELECT * FROM app.t WHERE body = 'of root'"}`); code != "" {
		m.t.Fatal(body)
	}
	found := 0
	for _, table := range tables {
		everybody := slices.Contains(forEverybody(), table)
		if !everybody && !slices.Contains(forWatchers(), table) {
			m.t.Errorf("the matrix does not say who reads %s", table)
		}
		for actor, has := range actors() {
			may := has&identity.Monitor != 0 || everybody && has&identity.Connect != 0
			code, body := m.try(actor, "SELECT * FROM "+table)
			if may != (code == "") {
				m.t.Errorf("%s (may: %t) reads %s: %.300s", actor, may, table, body)
			}
			if has&identity.Monitor == 0 && strings.Contains(body, "of root") {
				m.t.Errorf("%s sees what is root's in %s: %.1000s", actor, table, body)
			}
			if actor == "root" && strings.Contains(body, "of root") {
				found++
			}
			if has&(identity.Monitor|identity.Select|identity.Write) == 0 && strings.Contains(body, `"app"`) {
				m.t.Errorf("%s learns of the schema app from %s: %.1000s", actor, table, body)
			}
		}
	}
	if found < 2 {
		m.t.Errorf("%d tables show root what is its own", found)
	}
	for _, sql := range []string{"SHOW TABLES", "SHOW SCHEMAS", "SELECT * FROM ap.t", "SELECT * FROM app.tt", "SELECT * FROM t"} {
		if _, body := m.try("plain", sql); strings.Contains(body, `"app"`) || strings.Contains(body, "did you mean") {
			m.t.Errorf("plain learns of the schema app from %s: %s", sql, body)
		}
	}
	for _, name := range private {
		if code, body := m.try("root", "SELECT * FROM system."+name); code != "unknown_table" {
			m.t.Errorf("root reads %s: %s", name, body)
		}
	}
}

// routes has an entry for each route in openapi.json. Its access is one of which a caller needs one.
func routes() map[string]struct {
	access identity.Access
	body   string
} {
	type entry = struct {
		access identity.Access
		body   string
	}
	const public, user = identity.Public, identity.Connect
	all := map[string]entry{
		"get /": {public, ""}, "get /health": {public, ""}, "head /health": {public, ""}, "get /ready": {public, ""}, "head /ready": {public, ""},
		"get /openapi.json": {public, ""}, "post /v1/auth/setup": {public, `{"token": "x", "password": "y"}`},
		"post /v1/auth/signup": {public, ""}, "post /v1/auth/signin": {public, ""}, "post /v1/auth/refresh": {public, ""}, "post /v1/auth/signout": {public, ""},
		"post /v1/auth/password": {public, ""},
		"get /metrics":           {identity.Monitor, ""},
		"post /v1/sql":           {user, `{"sql": "SELECT 1"}`},
		"post /v1/tables/{namespace}/{table}/rows":      {identity.Insert, `{"id": 100, "body": "x"}`},
		"get /v1/tables/{namespace}/{table}/rows/{key}": {identity.Select, ""},
		"get /v1/subscribe":                             {identity.Subscribe, ""},
		"post /v1/subscribe":                            {identity.Subscribe, `{"sql": "SELECT * FROM app.t", "poll": 0}`},
		"post /v1/subscriptions/{name}/ack":             {identity.Subscribe, `{"position": "1:1"}`},
		"post /v1/subscriptions/{id}/renew":             {identity.Subscribe, ""},
		"get /v1/ws":                                    {user, ""},
		"get /v1/sql/running":                           {user, ""},
		"delete /v1/sessions/{id}":                      {user, ""},
		"post /v1/writes":                               {user, `{"writes": []}`},
		"post /v1/files/read":                           {identity.Create, `{"id": 1}`},
		"get /v1/auth/me":                               {user, ""},
		"post /v1/auth/ticket":                          {user, ""},
		"post /v1/auth/token":                           {identity.Impersonate, `{"user": "u1"}`},
		"post /v1/cluster/verify":                       {identity.Admin, ""},
		"get /v1/cluster":                               {identity.Monitor, ""},
		"post /v1/cluster/{change}":                     {identity.Admin, `{}`},
		"post /v1/backup":                               {identity.Admin, `{}`},
		"get /v1/backup/{id}":                           {identity.Admin, ""},
		"delete /v1/backup/{id}":                        {identity.Admin, ""},
		"get /v1/backup/{id}/{part}":                    {identity.Admin, ""},
	}
	const namespace = " /iceberg/v1/namespaces/{namespace}"
	for _, name := range []string{"get /iceberg/v1/config", "get /iceberg/v1/namespaces", "get" + namespace, "head" + namespace, "get" + namespace + "/tables"} {
		all[name] = entry{user, ""}
	}
	for _, name := range icebergReads() {
		all[name] = entry{identity.Select, ""}
	}
	const schema = `{"schema": "{\"type\":\"record\",\"name\":\"t\",\"fields\":[{\"name\":\"id\",\"type\":\"int\"}]}", "compatibility": "FULL", "mode": "READWRITE"}`
	for access, names := range map[identity.Access]string{
		user: `get /, get /contexts, get /subjects, post /subjects/{subject}, get /subjects/{subject}/versions,
			get /subjects/{subject}/versions/{version}, get /subjects/{subject}/versions/{version}/schema,
			get /subjects/{subject}/versions/{version}/referencedby, get /schemas, get /schemas/types, get /schemas/ids/{id},
			get /schemas/ids/{id}/schema, get /schemas/ids/{id}/subjects, get /schemas/ids/{id}/versions, get /schemas/guids/{guid},
			post /compatibility/subjects/{subject}/versions, post /compatibility/subjects/{subject}/versions/{version},
			get /config, get /mode, get /config/{subject}, get /mode/{subject}`,
		identity.Produce | identity.Insert | identity.Create: `post /subjects/{subject}/versions`,
		identity.Own: `delete /subjects/{subject}, delete /subjects/{subject}/versions/{version}, put /config/{subject},
			delete /config/{subject}, put /mode/{subject}, delete /mode/{subject}`,
		identity.Admin: `put /config, delete /config, put /mode, delete /mode`,
	} {
		for name := range strings.SplitSeq(names, ",") {
			method, path, _ := strings.Cut(strings.TrimSpace(name), " ")
			all[method+" /schema-registry"+path] = entry{access, schema}
		}
	}
	return all
}

func (m *matrix) testRoutes() {
	var described struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	if err := json.Unmarshal([]byte(m.body(http.MethodGet, "/openapi.json", "")), &described); err != nil || len(described.Paths) == 0 {
		m.t.Fatalf("openapi.json: %v", err)
	}
	filled := strings.NewReplacer("{namespace}", "app", "{table}", "t", "{key}", "1", "{name}", "none", "{change}", "none", "{id}", "none", "{part}", "none",
		"{subject}", "app.t-value", "{version}", "1", "{guid}", "none")
	for path, methods := range described.Paths {
		for method := range methods {
			if !slices.Contains([]string{"get", "head", "post", "delete", "put", "patch"}, method) {
				continue
			}
			e, known := routes()[method+" "+path]
			if !known {
				m.t.Errorf("the matrix has no entry for %s %s: say which right it takes", method, path)
				continue
			}
			checkDoors(m.t, routeDoors(), method+" "+path, e.access)
			to := filled.Replace(path)
			if method == "get" && path == "/v1/subscribe" {
				to += "?poll=0&sql=SELECT+*+FROM+app.t"
			}
			for actor, has := range actors() {
				may := e.access&has != 0
				code, body := m.send(actor, strings.ToUpper(method), to, e.body)
				if strings.HasPrefix(path, "/iceberg/") { // its errors have other forms, or no body
					code = m.refusal(actor, strings.ToUpper(method), to)
				}
				if path == "/v1/auth/setup" {
					code = strings.ReplaceAll(code, "unauthorized", "") // the token is wrong
				}
				if may == (code == "forbidden" || code == "unauthorized") {
					m.t.Errorf("%s (may: %t) asks for %s %s: %.300s", actor, may, method, to, body)
				}
			}
		}
	}
}

// messages has an entry for each type of message on a WebSocket.
func messages() map[string]need {
	const public, user = identity.Public, identity.Connect
	return map[string]need{
		"row":         {access: identity.Select, sql: `"namespace": "app", "table": "t", "key": "1"`},
		"sql":         {access: user, sql: `"body": {"sql": "SELECT 1"}`},
		"rows":        {access: identity.Insert, sql: `"namespace": "app", "table": "t", "body": [{"id": 1}]`, gives: "duplicate_key"},
		"subscribe":   {access: identity.Subscribe, sql: `"body": {"sql": "SELECT * FROM app.t"}`},
		"credit":      {access: identity.Subscribe, sql: `"credit": 0`, gives: "bad_request"},
		"unsubscribe": {access: identity.Subscribe, sql: `"body": {}`, gives: "unknown_live_query"},
		"ack":         {access: identity.Subscribe, sql: `"name": "none", "body": {"position": "1:1"}`, gives: "unknown_live_query"},
		"auth":        {access: user, sql: `"token": "none"`, gives: "unauthorized"},
		"close":       {access: user, sql: `"session": "none"`, gives: "unknown_session"},
		"ping":        {access: public, sql: `"body": {}`},
	}
}

func (m *matrix) testMessages() {
	kinds := inSource(m.t, "api/http/ws", `(?m)^\t"(\w+)": +\{identity\.`)
	if len(kinds) < 9 {
		m.t.Fatalf("these are not all: %q", kinds)
	}
	for _, kind := range kinds {
		n, known := messages()[kind]
		if !known {
			m.t.Errorf("the matrix has no entry for the message %s: say which right it takes", kind)
			continue
		}
		checkDoors(m.t, messageDoors(), kind, n.access)
		for actor, has := range actors() {
			conn := m.dial(actor)
			if conn == nil {
				if has&identity.Connect != 0 {
					m.t.Errorf("%s may not open a WebSocket", actor)
				}
				continue
			}
			reply := m.exchange(conn, `{"type": "`+kind+`", "id": "1", `+n.sql+`}`, `"status":`, `"event":"ready"`)
			code := ""
			if found := errorCode.FindStringSubmatch(reply); found != nil {
				code = found[1]
			}
			if may := n.allows(has); may && code != n.gives || !may && !isRefusal(code) {
				m.t.Errorf("%s (may: %t) sends %s: %.300s", actor, may, kind, reply)
			}
		}
	}
}
