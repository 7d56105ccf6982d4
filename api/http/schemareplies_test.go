package http

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// registryStep is a schema registry request and a substring of the expected reply.
type registryStep struct{ request, body, want string }

func (s *stack) askRegistry(t *testing.T, steps []registryStep) {
	t.Helper()
	for i, step := range steps {
		method, path, _ := strings.Cut(step.request, " ")
		a := s.do(method, schemaregistry.Prefix+path, strings.NewReader(step.body))
		if got := "<" + string(a.body) + ">"; !strings.Contains(got, step.want) {
			t.Errorf("step %d, %s: %s, want %s", i, step.request, got, step.want)
		}
	}
}

// schemaBody returns a request with a schema and further members.
func schemaBody(text string, members ...string) string {
	quoted, _ := json.Marshal(text)
	return "{" + strings.Join(append(members, `"schema":`+string(quoted)), ",") + "}"
}

// TestSchemaRegistryReplies checks that the replies match those of Confluent's registry.
func TestSchemaRegistryReplies(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	const protobuf = `"schemaType":"PROTOBUF"`
	const address = `{"type":"record","name":"com.x.A","fields":[]}`
	user := func(of string) string {
		return `{"type":"record","name":"com.x.U","fields":[{"name":"a","type":` + of + `}]}`
	}
	refers := func(version string) string {
		return `"references":[{"name":"com.x.A","subject":"a","version":` + version + `}]`
	}
	ordered := schemaBody(`syntax="proto3"; message M { int32 x = 1; int32 y = 2; }`, protobuf)
	swapped := schemaBody(`syntax="proto3"; message M { int32 y = 2; int32 x = 1; }`, protobuf)
	flat := schemaBody(user(`"array","items":"string"`))
	s.askRegistry(t, []registryStep{
		// spellings and references
		{"POST /subjects/a/versions", schemaBody(address), `{"id":1}`},
		{"POST /subjects/u/versions", schemaBody(user(`"A"`), refers("-1")), `{"id":2}`},
		{"GET /schemas/ids/2", "", refers("1")},
		{"POST /subjects/u/versions", schemaBody(user(`"com.x.A"`), refers("1")), `{"id":2}`},
		{"POST /subjects/u", schemaBody(user(address)), "40403"},
		{"POST /subjects/u?normalize=true", schemaBody(user(address)), `"version":1,"id":2`},
		// invalid requests
		{"POST /subjects/bad/versions", flat, "42201"},
		{"POST /subjects/bad/versions", schemaBody("", protobuf), "42201"},
		{"POST /subjects/bad/versions", schemaBody(address, `"version":2`), "42201"},
		{"POST /subjects/:.:/versions", schemaBody(address), "42208"},
		{"POST /subjects/a%0Ab/versions", schemaBody(address), "42208"},
		{"POST /compatibility/subjects/a/versions/latest", flat, "42201"},
		{"POST /compatibility/subjects/a/versions/latest?verbose=true", flat, `"is_compatible":false`},
		{"POST /compatibility/subjects/none/versions/latest", ordered, "40401"},
		{"POST /compatibility/subjects/none/versions/1", ordered, "40402"},
		// normalization
		{"POST /subjects/p/versions?normalize=true", swapped, `{"id":3}`},
		{"POST /subjects/q/versions", ordered, `{"id":3}`},
		{"POST /subjects/p", swapped, "40403"},
		{"POST /subjects/p?normalize=true", swapped, `"id":3`},
		{"PUT /config", `{"compatibility":"FULL"}`, `<{"compatibility":"FULL"}>`},
		{"PUT /config", `{"normalize":true}`, `<{"normalize":true}>`},
		{"GET /config", "", `<{"compatibilityLevel":"FULL","normalize":true}>`},
		{"POST /subjects/p/versions", swapped, `{"id":3}`},
		{"PUT /config/p", `{"normalize":false}`, `<{"normalize":false}>`},
		{"POST /subjects/p", swapped, "40403"},
		{"DELETE /config/p", "", `"normalize":false`},
		{"GET /config/p", "", "40408"},
		{"GET /config/p?defaultToGlobal=true", "", `"normalize":true`},
		{"PUT /config", `{"compatibility":"SOME","normalize":true}`, "42203"},
		// deletion
		{"DELETE /subjects/a/versions/1", "", "42206"},
		{"DELETE /subjects/u/versions/1", "", "<1>"},
		{"DELETE /subjects/u/versions/1", "", "40406"},
		{"DELETE /subjects/u/versions/latest", "", "40406"},
		{"DELETE /subjects/u/versions/2", "", "40402"},
		{"DELETE /subjects/u", "", "40404"},
		{"POST /subjects/u", schemaBody(user(address)), "40401"},
		{"DELETE /subjects/a/versions/1", "", "<1>"},
		{"DELETE /subjects/a/versions/1?permanent=true", "", "42206"},
		{"POST /subjects/w/versions", schemaBody(user(`"A"`), refers("1")), "No schema reference found"},
		{"POST /subjects/a/versions", schemaBody(`"int"`, `"version":2`), `{"id":4}`},
		{"GET /subjects/a/versions", "", "<[2]>"},
		{"GET /subjects/a/versions?deletedOnly=true", "", "<[1]>"},
		{"GET /subjects/a/versions?deleted=true", "", "<[1,2]>"},
		{"DELETE /subjects/u?permanent=true", "", "<[1]>"},
		{"DELETE /subjects/a/versions/1?permanent=true", "", "<1>"},
		// an import keeps its ids, even for equal schemas
		{"PUT /mode/i", `{"mode":"IMPORT"}`, "IMPORT"},
		{"POST /subjects/i/versions", schemaBody(`"int"`, `"id":20,"version":1`), `{"id":20}`},
		{"POST /subjects/i/versions", schemaBody(`{"type":"int"}`, `"id":21,"version":2`), `{"id":21}`},
		{"POST /subjects/i/versions", schemaBody(`"int"`, `"id":20,"version":1`), `{"id":20}`},
		{"POST /subjects/i/versions", schemaBody(`"long"`, `"id":20,"version":3`), "42205"},
		{"GET /subjects/i/versions", "", "<[1,2]>"},
		{"GET /schemas/ids/3/versions", "", `[{"subject":"p","version":1},{"subject":"q","version":1}]`},
		// settings last until the permanent deletion
		{"PUT /config/q", `{"compatibility":"NONE"}`, "NONE"},
		{"DELETE /subjects/q", "", "<[1]>"},
		{"GET /config/q", "", "NONE"},
		{"DELETE /subjects/q?permanent=true", "", "<[1]>"},
		{"GET /config/q", "", "40408"},
	})
	a := s.do(http.MethodGet, schemaregistry.Prefix+"/subjects", nil, "Accept", "application/json")
	if got := a.header.Get("Content-Type"); got != "application/json" {
		t.Errorf("the content type is %s", got)
	}
}

// TestSchemaRegistryAsOwner checks that a table owner's access is limited to that table.
func TestSchemaRegistryAsOwner(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE secrets (id BIGINT PRIMARY KEY); CREATE ROLE ann LOGIN; CREATE SCHEMA ann;
		CREATE TABLE ann.t (id INT PRIMARY KEY); ALTER TABLE ann.t OWNER TO ann`)
	referring := schemaBody(`["null","secrets"]`, `"references":[{"name":"secrets","subject":"default.secrets-value","version":1}]`)
	s.askRegistry(t, []registryStep{
		{"GET /subjects/secrets-value/versions", "", "[1]"},
	})
	caller, err := s.options.Materializer.Catalog().Rights().Caller("ann", identity.Login{}, 0)
	must(t, err)
	s.serveAs(t, caller).askRegistry(t, []registryStep{
		{"PUT /config/mine", `{"compatibility":"NONE"}`, "NONE"},
		{"PUT /config/:.:", `{"compatibility":"NONE"}`, `"error_code":403`},
		{"PUT /mode/:.:", `{"mode":"READONLY"}`, `"error_code":403`},
		{"POST /subjects/mine/versions", referring, "No schema reference found"},
	})
}

func TestSchemaRegistryAfterRenameAndDrop(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE a (secret INT PRIMARY KEY); CREATE TABLE b (secret INT PRIMARY KEY);
		CREATE TABLE c (secret INT, id INT PRIMARY KEY); CREATE TABLE d (id INT PRIMARY KEY);
		CREATE ROLE ann LOGIN; ALTER TABLE d OWNER TO ann`)
	record := func(field string) string {
		return schemaBody(`{"type":"record","name":"R","fields":[{"name":"` + field + `","type":"int"}]}`)
	}
	s.askRegistry(t, []registryStep{
		{"POST /subjects/a-value/versions", record("secret"), `{"id":2}`},
		{"GET /subjects/b-value/versions/1", "", `"id":3`},
		{"POST /subjects/c-value/versions", record("id"), `{"id":5}`},
		{"GET /subjects/d-value/versions/1", "", `"id":6`},
	})
	s.sql(`ALTER TABLE a RENAME TO a2; DROP TABLE b; DROP TABLE c; ALTER TABLE d RENAME TO c`)
	caller, err := s.options.Materializer.Catalog().Rights().Caller("ann", identity.Login{}, 0)
	must(t, err)
	steps := []registryStep{
		{"GET /schemas/ids/6", "", `"schema"`},
		{"GET /subjects/default.d-value/versions", "", "[1]"},
		{"GET /subjects/c-value/versions", "", "<[1,2,3]>"},
		{"GET /subjects?subjectPrefix=default.a", "", "<[]>"},
		{"GET /schemas?subjectPrefix=default.c-value", "", `<[{"subject":"default.c-value","version":1`},
	}
	for _, id := range []string{"1", "2", "3"} {
		steps = append(steps, registryStep{"GET /schemas/ids/" + id, "", "40403"})
	}
	for _, name := range []string{"default.a-value", "default.b-value"} {
		referring := schemaBody(`"int"`, `"references":[{"name":"x","subject":"`+name+`","version":1}]`)
		steps = append(steps,
			registryStep{"GET /subjects/" + name + "/versions/1", "", `"error_code":404`},
			registryStep{"DELETE /subjects/" + name + "/versions/1", "", `"error_code":404`},
			registryStep{"DELETE /subjects/" + name, "", `"error_code":404`},
			registryStep{"POST /subjects/mine/versions", referring, "No schema reference found"})
	}
	s.serveAs(t, caller).askRegistry(t, append(steps, []registryStep{
		{"POST /compatibility/subjects/default.a-value/versions", record("x"), `"is_compatible":true`},
		{"POST /subjects/default.a-value", record("secret"), "40401"},
		{"POST /subjects/default.a-value/versions", record("x"), `{"id":8}`},
		{"GET /subjects/default.a-value/versions", "", "<[3]>"},
		{"DELETE /subjects/default.a-value", "", "<[3]>"},
		{"POST /subjects/c-value/versions", record("id"), `{"id":5}`},
		{"GET /schemas/ids/5", "", `"schema"`},
		{"DELETE /subjects/default.d-value", "", "[1]"},
	}...))
	s.askRegistry(t, []registryStep{
		{"GET /subjects/default.a-value/versions", "", "<[1,2]>"},
		{"DELETE /subjects/default.b-value", "", "[1]"},
	})
}

func TestSchemaRegistryAfterImportOfHighestID(t *testing.T) {
	t.Parallel()
	newStack(t, RequestLimits{}).askRegistry(t, []registryStep{
		{"POST /subjects/a/versions", schemaBody(`"int"`), `{"id":1}`},
		{"DELETE /subjects/a", "", "[1]"},
		{"DELETE /subjects/a?permanent=true", "", "[1]"},
		{"PUT /mode/b", `{"mode":"IMPORT"}`, "IMPORT"},
		{"POST /subjects/b/versions", schemaBody(`"long"`, `"id":2147483647`, `"version":2147483647`), "42202"},
		{"POST /subjects/b/versions", schemaBody(`"long"`, `"id":2147483647`, `"version":1`), `{"id":2147483647}`},
		{"POST /subjects/c/versions", schemaBody(`"float"`), `{"id":2}`},
		{"POST /subjects/d/versions", schemaBody(`"double"`), `{"id":3}`},
	})
}

func TestSchemaRegistryBeforeTable(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE SCHEMA hr; CREATE ROLE ann LOGIN; CREATE TABLE t (id INT PRIMARY KEY);
		ALTER TABLE t OWNER TO ann`)
	record := func(name string, members ...string) string {
		return schemaBody(`{"type":"record","name":"`+name+`","fields":[{"name":"id","type":"int"}]}`, members...)
	}
	refers := func(subject string) string {
		return `"references":[{"name":"` + subject + `","subject":"` + subject + `","version":1}]`
	}
	s.askRegistry(t, []registryStep{
		{"POST /subjects/default.a-value/versions", record("A"), `{"id":1}`},
		{"POST /subjects/hr.b-value/versions", record("B", refers("default.a-value")), `{"id":2}`},
		{"POST /subjects/c-value/versions", record("C"), `{"id":3}`},
		{"POST /subjects/u/versions", record("U", refers("hr.b-value")), `{"id":4}`},
		{"PUT /mode/hr.b-value", `{"mode":"READONLY"}`, "READONLY"},
	})
	s.sql(`CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE hr.b (id INT PRIMARY KEY);
		CREATE TABLE c (id INT PRIMARY KEY)`)
	references := []registryStep{
		{"GET /subjects/default.a-value/versions/1", "", `"version":1,"id":1`},
		{"GET /subjects/hr.b-value/versions/1", "", `"version":1,"id":2`},
		{"POST /subjects/u/versions", record("U", refers("hr.b-value")), `{"id":4}`},
	}
	s.askRegistry(t, append(references, []registryStep{
		{"GET /subjects/a-value/versions/latest", "", `"version":2,"id":5`},
		{"GET /subjects/hr.b-value/versions/latest", "", `"version":2,"id":6`},
		{"GET /subjects/c-value/versions/1", "", `"version":1,"id":7`},
		{"POST /subjects/hr.b-value/versions", record("B2"), "42205"},
		{"GET /subjects/t-value/versions/1", "", `"id":8`},
		{"POST /subjects/v/versions", record("V", refers("t-value")), `{"id":9}`},
		{"GET /schemas/ids/9", "", `"subject":"default.t-value"`},
	}...))
	caller, err := s.options.Materializer.Catalog().Rights().Caller("ann", identity.Login{}, 0)
	must(t, err)
	ann := s.serveAs(t, caller)
	ann.askRegistry(t, append(references, []registryStep{
		{"GET /subjects/hr.b-value/versions/2", "", "40401"},
		{"GET /subjects/c-value/versions/1", "", "40401"},
	}...))
	s.sql(`DROP TABLE a; ALTER TABLE hr.b RENAME TO b2; DROP TABLE c`)
	ann.askRegistry(t, append(references, []registryStep{
		{"GET /subjects/hr.b-value/versions", "", "<[1]>"},
		{"GET /subjects/hr.b-value/versions/2", "", "40402"},
		{"GET /subjects/c-value/versions/1", "", `"id":3`},
	}...))
}

func TestSchemaRegistryNameMeansOneSubject(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	referring := func(subject, version string) string {
		return schemaBody(`"long"`, `"references":[{"name":"x","subject":"`+subject+`","version":`+version+`}]`)
	}
	s.askRegistry(t, []registryStep{{"POST /subjects/a-value/versions", schemaBody(`"int"`), `{"id":1}`}})
	s.sql(`CREATE SCHEMA hr; CREATE TABLE a (id INT PRIMARY KEY)`)
	s.askRegistry(t, []registryStep{
		{"POST /subjects/u/versions", referring("a-value", "1"), `{"id":3}`},
		{"GET /schemas/ids/3", "", `"subject":"default.a-value","version":1`},
		{"GET /subjects/a-value/versions/1", "", `"version":1,"id":2`},
		{"POST /subjects/a-value/versions", schemaBody(`{"type":"record","name":"R","fields":[{"name":"id","type":"int"}]}`), `{"id":4}`},
		{"POST /subjects/u", referring("a-value", "-1"), `"version":1,"id":3`},
	})
	for i, c := range []struct{ subject, statement string }{
		{"b-value", "CREATE TABLE b (id INT PRIMARY KEY)"},
		{"c.protobuf-key", "CREATE TABLE c (PRIMARY KEY (id)) AS SELECT 1 AS id"},
		{"hr.d.avro-value", "CREATE TABLE hr.d (id INT PRIMARY KEY)"},
		{"e-value", "ALTER TABLE a RENAME TO e"},
	} {
		id := strconv.Itoa(5 + i)
		s.askRegistry(t, []registryStep{
			{"POST /subjects/" + c.subject + "/versions", schemaBody(`"int"`), `{"id":1}`},
			{"POST /subjects/w/versions", referring(c.subject, "1"), `{"id":` + id + `}`},
			{"DELETE /subjects/w", "", "<[1]>"}, // records can still have its id
		})
		e := s.checkError(s.try(c.statement), c.statement, problem.DependentObjects)
		if !strings.Contains(e.Message, c.subject) || !strings.Contains(e.Message, "id "+id) {
			t.Errorf("%s: %s", c.statement, e.Message)
		}
		s.askRegistry(t, []registryStep{
			{"GET /schemas/ids/" + id + "/versions?deleted=true", "", `"subject":"w"`},
			{"DELETE /subjects/w?permanent=true", "", "<[1]>"},
		})
		s.sql(c.statement)
	}
}
