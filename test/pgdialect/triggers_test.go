package pgdialect

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

// The trigger supplies the key, skips "skip", rejects "bad", and lists the other rows in trail.
const triggeredTables = `
	CREATE TABLE t (id int PRIMARY KEY, v text NOT NULL) WITH (partitions = 1);
	CREATE TABLE mine (id int PRIMARY KEY, v text) WITH (type = 'user');
	CREATE TABLE stream (id int NOT NULL, v text) WITH (type = 'stream');
	CREATE TABLE events (id int, version bigint, v text, PRIMARY KEY (id, version)) WITH (type = 'events');
	CREATE TABLE child (id int PRIMARY KEY REFERENCES t ON DELETE CASCADE, v text);
	CREATE TABLE rejects (source text, "row" bigint, reason text, text text) WITH (type = 'stream');
	CREATE TABLE trail (n serial PRIMARY KEY, line text);
	CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		IF TG_OP = 'DELETE' THEN NEW := OLD; END IF;
		IF NEW.v = 'skip' THEN RETURN NULL; ELSIF NEW.v = 'bad' THEN RAISE 'a bad row'; END IF;
		NEW.id := coalesce(NEW.id, ascii(NEW.v));
		INSERT INTO trail (line) VALUES (left(TG_OP, 1) || NEW.v);
		PERFORM pg_notify('changes', NEW.v);
		RETURN NEW;
	END $$`

type triggered struct {
	*process.Server
	t    *testing.T
	conn *pgconn.PgConn
}

func startTriggered(t *testing.T) *triggered {
	suite.Long(t)
	t.Parallel()
	s := &triggered{Server: startProcess(t), t: t}
	s.conn = connect(t, urlOf(s.Server))
	sql := triggeredTables
	for table := range strings.FieldsSeq("t mine stream events child") {
		sql += "; CREATE TRIGGER f BEFORE INSERT OR UPDATE OR DELETE ON " + table + " FOR EACH ROW EXECUTE FUNCTION f()"
	}
	must(t, s.conn.Exec(t.Context(), sql).Close())
	return s
}

// fired checks and clears the trail.
func (s *triggered) fired(want string) {
	s.t.Helper()
	results, err := s.conn.Exec(s.t.Context(), "SELECT string_agg(line, ' ' ORDER BY n) FROM trail; DELETE FROM trail").ReadAll()
	must(s.t, err)
	if got := string(results[0].Rows[0][0]); got != want {
		s.t.Errorf("the triggers have seen %q, want %q", got, want)
	}
}

// postTwice sends a request twice with one idempotency key, and checks some members of both answers.
func (s *triggered) postTwice(path, body, members, want string) {
	s.t.Helper()
	key := rand.Text()
	for range 2 {
		r, err := http.NewRequest(http.MethodPost, s.URL+path, strings.NewReader(body))
		must(s.t, err)
		r.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {key}}
		response, err := http.DefaultClient.Do(r)
		must(s.t, err)
		reply, err := io.ReadAll(response.Body)
		must(s.t, cmp.Or(err, response.Body.Close()))
		if got := gjson.GetBytes(reply, members).Raw; got != want {
			s.t.Errorf("%s %s: got %s, want %s in %s", path, body, got, want, reply)
		}
	}
}

func TestTriggersOverHTTP(t *testing.T) {
	s := startTriggered(t)
	for _, c := range []struct{ path, body, want, fired string }{
		{"t/rows", `[{"v": "a"}, {"v": "skip"}, {"v": "b"}]`, `[2,1]`, "Ia Ib"},
		{"t/rows", `{"v": "skip"}`, `[0]`, ""},
		{"t/rows", `[{"v": "c"}, {"v": "bad"}]`, `[0,"raised"]`, ""},
		{"t/rows", `[{"v": "c"}, {"v": "a"}]`, `[0,"duplicate_key"]`, ""},
		{"t/rows?mode=upsert", `[{"id": 1, "v": "x"}, {"id": 1, "v": "y"}]`, `[2,3]`, "Ix Uy"},
		{"t/rows?mode=patch", `{"id": 1, "v": "z", "_version": 2}`, `[0,"version_conflict"]`, ""},
		{"t/rows?mode=patch", `{"id": 1, "v": "z", "_version": 3}`, `[1,4]`, "Uz"},
		{"t/rows?mode=delete", `{"id": 2}`, `[0,"key_not_found"]`, ""},
		{"child/rows?rejects=rejects", `[{"v": "orphan"}, {"id": 1, "v": "kid"}, {"v": "bad"}]`, `[1,0,2]`, "Ikid"},
		{"t/rows?mode=delete", `{"id": 1}`, `[1,5]`, "Dz Dkid"},
		{"mine/rows", `{"v": "m"}`, `[1,0]`, "Im"},
		{"stream/rows", `[{"v": "s"}, {"v": "t"}]`, `[2,1]`, "Is It"},
		{"events/rows", `[{"v": "e"}, {"v": "e"}]`, `[2,1]`, "Ie Ie"},
	} {
		s.postTwice("/v1/tables/default/"+c.path, c.body, "[row_count,offsets.*.last,rejected,error.code]", c.want)
		s.fired(c.fired)
	}
	for _, c := range []struct{ sql, want, fired string }{
		{"INSERT OR REPLACE INTO t (v) VALUES ('aa'), ('skip'), ('c') RETURNING id", `[[97],[99]]`, "Iaa Uaa Ic"},
		{"UPDATE t SET id = 5 WHERE v = 'c' RETURNING *", `[[5,"c"]]`, "Uc"},
		{"INSERT INTO events (v) VALUES ('e') RETURNING version", `[[3]]`, "Ie"},
	} {
		s.postTwice("/v1/sql", fmt.Sprintf(`{"sql": %q}`, c.sql), "results.0.rows", c.want)
		s.fired(c.fired)
	}
	script := `{"sql": "BEGIN; INSERT INTO trail (line) VALUES ('first'); DELETE FROM t WHERE id = 5; COMMIT"}`
	must(t, s.Call(t.Context(), http.MethodPost, "/v1/sql", "application/json", strings.NewReader(script), nil, new(json.RawMessage)))
	s.fired("first Dc")
}

func TestTriggersForCopyAndKafka(t *testing.T) {
	s, ctx := startTriggered(t), t.Context()
	if tag, err := s.conn.CopyFrom(ctx, strings.NewReader("a\nskip\nb\n"), "COPY t (v) FROM STDIN"); tag.RowsAffected() != 2 {
		t.Errorf("COPY: %v, %v", tag, err)
	}
	s.fired("Ia Ib")

	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default.t"))
	must(t, err)
	defer producer.Close()
	for _, r := range []*kgo.Record{kgo.StringRecord(`{"id": 1, "v": "skip"}`), kgo.StringRecord(`{"id": 97, "v": "k"}`), {Key: []byte("98")}} {
		must(t, producer.ProduceSync(ctx, r).FirstErr())
	}
	if err := producer.ProduceSync(ctx, kgo.StringRecord(`{"id": 1, "v": "bad"}`)).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a rejected record: %v", err)
	}
	s.fired("Uk Db")

	transactional, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default.t"), kgo.TransactionalID("x"))
	must(t, err)
	defer transactional.Close()
	must(t, transactional.BeginTransaction())
	if err := transactional.ProduceSync(ctx, kgo.StringRecord(`{"id": 1, "v": "x"}`)).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a record of a transaction: %v", err)
	}
}

func TestTriggersDivertRowsInLinearTime(t *testing.T) {
	s, ctx := startTriggered(t), t.Context()
	must(t, s.conn.Exec(ctx, `CREATE SEQUENCE calls; CREATE FUNCTION tenth() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		PERFORM nextval('calls');
		INSERT INTO trail (line) VALUES (NULL);
		IF NEW.id % 10 = 0 THEN RAISE 'a bad row'; END IF;
		RETURN NEW; END $$`).Close())
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.ManualFlushing())
	must(t, err)
	defer producer.Close()
	for table, trigger := range map[string]string{
		"a": "TRIGGER g BEFORE INSERT ON a", "b": "TRIGGER g AFTER INSERT ON b", "c": "CONSTRAINT TRIGGER g AFTER INSERT ON c INITIALLY DEFERRED",
	} {
		must(t, s.conn.Exec(ctx, "CREATE TABLE "+table+" (id int PRIMARY KEY) WITH (partitions = 1, dead_letters = true)").Close())
		must(t, s.conn.Exec(ctx, "CREATE "+trigger+" FOR EACH ROW EXECUTE FUNCTION tenth(); SELECT setval('calls', 1)").Close())
		var rows []string
		for i := range 200 {
			rows = append(rows, fmt.Sprintf(`{"id": %d}`, i))
			producer.Produce(ctx, &kgo.Record{Topic: "default." + table, Value: fmt.Appendf(nil, `{"id": %d}`, 200+i)}, nil)
		}
		must(t, producer.Flush(ctx))
		s.postTwice("/v1/tables/default/"+table+"/rows?rejects=rejects", "["+strings.Join(rows, ",")+"]", "[row_count,rejected]", "[180,20]")
		must(t, s.conn.Exec(ctx, `INSERT INTO trail (line) SELECT count(*) || ' ' || min(id % 10) || ' ' || (SELECT count(*) FROM trail) FROM `+table+`;
			INSERT INTO trail (line) VALUES ((nextval('calls') < 1200)::text)`).Close())
		s.fired("360 1 360 true")
	}
}

func TestRoutinesUnderBatches(t *testing.T) {
	s, ctx := startTriggered(t), t.Context()
	must(t, s.conn.Exec(ctx, `CREATE TABLE names (k text PRIMARY KEY, n int);
		CREATE FUNCTION fold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF NEW.n < 0 THEN INSERT INTO missing VALUES (1); END IF;
			NEW.k := lower(NEW.k); RETURN NEW; END $$;
		CREATE TRIGGER g BEFORE INSERT OR UPDATE ON names FOR EACH ROW EXECUTE FUNCTION fold();
		CREATE TABLE legs (id int PRIMARY KEY, n int);
		CREATE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF (SELECT sum(n) FROM legs WHERE abs(n) = abs(NEW.n)) <> 0 THEN RAISE 'unbalanced'; END IF;
			RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER g AFTER INSERT ON legs INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balanced();
		CREATE SEQUENCE ids;
		CREATE FUNCTION next_id() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN nextval('ids') + 1000; END $$;
		CREATE TABLE numbered (id int PRIMARY KEY DEFAULT next_id(), n int)`).Close())
	s.postTwice("/v1/tables/default/numbered/rows", `{"n": 1}`, "generated", `[{"id":1001}]`)
	s.postTwice("/v1/tables/default/legs/rows?rejects=rejects",
		`[{"id":1,"n":1}, {"id":2,"n":2}, {"id":3,"n":3}, {"id":4,"n":-2}]`, "rejected_rows", "[1,3]")
	s.postTwice("/v1/tables/default/names/rows?mode=upsert", `[{"k":"Ann","n":1}, {"k":"ANN","n":2}, {"k":"Bob","n":3}]`, "row_count", "3")

	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default.names"))
	must(t, err)
	defer producer.Close()
	must(t, producer.ProduceSync(ctx, kgo.KeyStringRecord("Bob", `{"n": 4}`)).FirstErr())
	if err := producer.ProduceSync(ctx, kgo.KeyStringRecord("Bob", `{"n": -1}`)).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a trigger that misses a table: %v", err)
	}
	s.postTwice("/v1/sql", `{"sql": "SELECT k, n FROM names ORDER BY k"}`, "results.0.rows", `[["ann",2],["bob",4]]`)
}

// One partition gives large statements the same order of rows as PostgreSQL.
func TestTriggersOnDisk(t *testing.T) {
	compareStatements(t, "testdata/triggers.txt", "KALAM_LIMITS_TRANSACTION_SPILL_ROWS=2", "KALAM_STORAGE_DEFAULT_PARTITIONS=1")
}
