package lake

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

func TestMain(m *testing.M) {
	fixture.ScanDataFiles()
	defer fixture.RemoveBinary()
	m.Run()
}

// server is a process on which requests without credentials act as root.
type server struct {
	*process.Server
	t       *testing.T
	options process.Options
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newServer(t *testing.T, data string, env ...string) *server {
	s := &server{t: t, options: process.Options{Binary: fixture.Binary(t), Data: data, HTTP: fixture.FreeAddress(t), Env: append(env, "AWS_EC2_METADATA_DISABLED=true")}}
	t.Cleanup(func() {
		if s.Server != nil {
			s.Kill()
		}
	})
	return s
}

func (s *server) start() (err error) {
	s.Server, err = process.Start(fixture.Within(s.t, fixture.Patience), s.options)
	return err
}

func start(t *testing.T, data string, env ...string) *server {
	s := newServer(t, data, env...)
	must(t, s.start())
	return s
}

func (s *server) crash() {
	s.Kill()
	must(s.t, s.start())
}

// sql returns the first row of the last result, by column name.
func (s *server) sql(sql string) map[string]string {
	s.t.Helper()
	results, err := s.SQL(s.t.Context(), sql)
	if err != nil {
		s.t.Fatalf("%s: %v", sql, err)
	}
	row := map[string]string{}
	if last := results[len(results)-1]; len(last.Rows) > 0 {
		for i, c := range last.Columns {
			row[c.Name] = strings.Trim(string(last.Rows[0][i]), `"`)
		}
	}
	return row
}

func (s *server) await(condition string) {
	s.t.Helper()
	for end := time.Now().Add(fixture.Patience); s.sql("SELECT (" + condition + ") AS ok")["ok"] != "true"; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("still false: %s\n%s", condition, s.Output())
		}
	}
}

// job runs statements of which the last starts a job, and waits until that has completed.
func (s *server) job(sql string) {
	s.t.Helper()
	s.await("SELECT count(*) = 0 FROM system.jobs WHERE finished IS NULL")
	s.await("SELECT state = 'completed' FROM system.jobs WHERE id = '" + s.sql(sql)["job_id"] + "'")
}

// analyst creates a user who may read a schema, and returns an API token.
func (s *server) analyst(schema string) string {
	s.t.Helper()
	s.sql("CREATE SCHEMA IF NOT EXISTS " + schema + "; CREATE USER analyst; GRANT SELECT ON SCHEMA " + schema + " TO analyst")
	return s.sql("CREATE TOKEN 'lake' FOR analyst")["token"]
}

// request sends "METHOD path" with pairs of header names and values, and checks the status.
func (s *server) request(status int, request string, header ...string) string {
	s.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequest(method, s.URL+strings.TrimPrefix(path, "s3:/"), nil)
	must(s.t, err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	reply, err := http.DefaultClient.Do(r)
	must(s.t, err)
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != status {
		s.t.Fatalf("%s: status %d, want %d: %.300q, %v", request, reply.StatusCode, status, body, err)
	}
	return string(body)
}

type snapshot struct {
	ID      int64  `json:"snapshot-id"`
	List    string `json:"manifest-list"`
	Summary map[string]string

	credentials []string // a header
}

func tablePath(table string) string {
	return "/iceberg/v1/namespaces/" + strings.Replace(table, ".", "/tables/", 1)
}

// load returns the current snapshot of a table.
func (s *server) load(table string, header ...string) snapshot {
	s.t.Helper()
	var reply struct {
		Config   map[string]string
		Metadata struct{ Snapshots []snapshot }
	}
	must(s.t, json.Unmarshal([]byte(s.request(http.StatusOK, "GET "+tablePath(table), header...)), &reply))
	current := snapshot{Summary: map[string]string{"kalam.position": "0"}}
	if all := reply.Metadata.Snapshots; len(all) > 0 {
		current = all[len(all)-1]
	}
	current.credentials = []string{"X-Amz-Security-Token", reply.Config["s3.session-token"]}
	return current
}

// loadUntil requests a table, and waits for any response or the end of ctx.
func (s *server) loadUntil(ctx context.Context, table string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+tablePath(table), nil)
	if err != nil {
		return err
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	return reply.Body.Close()
}
