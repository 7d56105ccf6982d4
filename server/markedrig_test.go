package server

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/connectordef"
)

const markedPassword = "correct-horse-battery"

// markedSchema has a table member, whose marks the tests change. ann may read all but member and log.
const markedSchema = `
	CREATE TABLE member (id INT PRIMARY KEY, name TEXT, room INT);
	CREATE TABLE docs (id INT PRIMARY KEY, room INT);
	CREATE TABLE log (id INT PRIMARY KEY);
	INSERT INTO member VALUES (1, 'ann', 1); INSERT INTO docs VALUES (1, 1), (2, 2);
	CREATE VIEW inner_view AS SELECT * FROM member; CREATE VIEW plain AS SELECT * FROM inner_view;
	CREATE MATERIALIZED VIEW kept AS SELECT id, name, room FROM member;
	CREATE QUEUE jobs AS SELECT id FROM member;
	CREATE USER ann PASSWORD '` + markedPassword + `';
	GRANT SELECT, SUBSCRIBE ON docs, plain, kept TO ann; GRANT INSERT, UPDATE, DELETE, PRODUCE ON docs TO ann`

// markedServer is a server whose tables get their marks without a source.
type markedServer struct {
	*Server
	t   *testing.T
	dir string
}

func startMarked(t *testing.T) *markedServer {
	t.Helper()
	t.Parallel()
	s := &markedServer{t: t, dir: t.TempDir()}
	s.start()
	t.Cleanup(func() { s.check(s.Close()) })
	s.run("root", markedSchema)
	return s
}

func (s *markedServer) settings() config.Config {
	c, err := config.Load(config.Sources{Flags: map[string]any{
		"server.data": s.dir, "server.http": "127.0.0.1:0", "server.kafka": "127.0.0.1:0", "server.postgres": "127.0.0.1:0",
		"auth.root_password": markedPassword,
	}})
	s.check(err)
	return c
}

func (s *markedServer) start() {
	c := s.settings()
	strategies, err := shard.NewRegistry(c.Sharding.HashShards)
	s.check(err)
	s.Server, err = Start(context.Background(), Options{Config: c, Strategies: strategies, Clock: clock.System{}, Logger: slog.New(slog.DiscardHandler), Version: "test"})
	s.check(err)
}

func (s *markedServer) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *markedServer) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *markedServer) edit(change func(d *ddl.Editor, member *catalog.Table)) {
	s.t.Helper()
	d := ddl.Edit(s.core.materializer.Catalog())
	change(d, d.Catalog.TableNamed(catalog.DefaultNamespace, "member"))
	all, err := d.Result()
	s.check(err)
	_, err = s.core.writer.Write(s.context(), &mutation.Batch{Caller: "root", Mutations: all})
	s.check(err)
}

// outdate sets the mark of member in a disabled mirror, which unlike a subscription leaves it alone.
func (s *markedServer) outdate(mark catalog.Outdated) {
	s.t.Helper()
	s.edit(func(d *ddl.Editor, member *catalog.Table) {
		uses := []catalog.Use{{Table: member.ID, Outdated: mark}}
		d.PutObject(catalog.Object{ID: catalog.FirstObjectID, Kind: catalog.MirrorObject, Name: "source", Uses: uses}, connectordef.Definition{}, 0)
	})
}

func (s *markedServer) abandon(abandoned bool) {
	s.t.Helper()
	s.edit(func(d *ddl.Editor, member *catalog.Table) { d.SetAbandoned(member, abandoned) })
}

// fault sets or clears the mark Faulted.
func (s *markedServer) fault(faulted bool) {
	s.t.Helper()
	if faulted {
		s.outdate(catalog.Faulted)
	} else {
		s.outdate("")
	}
}

// forVoidingMarks runs a test for each mark that voids policies. void sets or clears that mark.
func forVoidingMarks(t *testing.T, test func(t *testing.T, s *markedServer, void func(bool))) {
	t.Parallel()
	for name, void := range map[string]func(*markedServer, bool){"abandoned": (*markedServer).abandon, "faulted": (*markedServer).fault} {
		t.Run(name, func(t *testing.T) {
			s := startMarked(t)
			test(t, s, func(set bool) { void(s, set) })
		})
	}
}

// send sends a request, whose body is JSON unless it is nil.
func (s *markedServer) send(user, method, path string, body any) io.Reader {
	s.t.Helper()
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body)
	}
	r, err := http.NewRequestWithContext(s.context(), method, "http://"+s.HTTPAddr().String()+path, strings.NewReader(string(text)))
	s.check(err)
	r.SetBasicAuth(user, markedPassword)
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	s.check(err)
	s.t.Cleanup(func() { _ = response.Body.Close() })
	return response.Body
}

func (s *markedServer) text(user, method, path string, body any) string {
	s.t.Helper()
	reply, err := io.ReadAll(s.send(user, method, path, body))
	s.check(err)
	return string(reply)
}

// sql returns the whole reply to statements.
func (s *markedServer) sql(user, sql string) string {
	s.t.Helper()
	return s.text(user, http.MethodPost, "/v1/sql", map[string]string{"sql": sql})
}

// run returns the last result of statements that must succeed.
func (s *markedServer) run(user, sql string) wire.Result {
	s.t.Helper()
	var reply struct {
		Results []wire.Result
		Error   *wire.Error
	}
	s.check(json.Unmarshal([]byte(s.sql(user, sql)), &reply))
	if reply.Error != nil {
		s.t.Fatalf("%s: %+v", sql, *reply.Error)
	}
	return reply.Results[len(reply.Results)-1]
}

// expect requires that a reply contains each part, or lacks it if the part begins with "!".
func (s *markedServer) expect(reply string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if text, lacks := strings.CutPrefix(part, "!"); strings.Contains(reply, text) == lacks {
			s.t.Errorf("want %q in %s", part, reply)
		}
	}
}
