package integration

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

var processorWaits = regexp.MustCompile(`kalam_admission_wait_seconds_total\{resource="processors"\} \S+`)

// On one processor, an endless loop is alone in the scheduler's queue. Time is therefore spent in that
// queue only if other work takes turns with it.
func TestLongWorkTakesTurns(t *testing.T) {
	c := testConfig(t.TempDir())
	c.Server.Postgres = "127.0.0.1:0"
	s := start(t, c)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT range, 0 FROM range(20000);
		CREATE TABLE events (n INT) WITH (type = 'stream')`)
	connect := func() *pgconn.PgConn {
		address := regexp.MustCompile(`postgres=(\S+)`).FindStringSubmatch(s.output.String())[1]
		conn, err := pgconn.Connect(t.Context(), "postgres://root@"+address+"/kalam?sslmode=disable")
		must(t, err)
		t.Cleanup(func() { conn.Close(context.Background()) })
		return conn
	}
	looping, probing := connect(), connect()
	exec := func(sql string) func() {
		return func() { must(t, probing.Exec(t.Context(), sql).Close()) }
	}
	subscribe := func(sql string) func() {
		runs := 0
		return func() {
			runs++ // the result of an equal query would be reused
			out, errs, _ := command(t, "", "subscribe", fmt.Sprintf(sql, runs), "--url", s.url, "--count", "1")
			s.want(out+errs, "19999")
		}
	}

	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	defer looping.CancelRequest(t.Context())
	running.Go(func() {
		looping.Exec(ctx, `SET statement_timeout = 0; DO $$ BEGIN LOOP NULL; END LOOP; END $$`).Close()
	})

	waits := func() string { return processorWaits.FindString(s.body(http.MethodGet, "/metrics", "")) }
	for name, run := range map[string]func(){
		"a routine": exec(`DO $$ BEGIN FOR i IN 1..200000 LOOP NULL; END LOOP; END $$`),
		"a result":  exec(`SELECT * FROM t`),
		"an update": exec(`UPDATE t SET n = 1 WHERE n = 2`),
		"COPY": func() {
			_, err := probing.CopyFrom(t.Context(), strings.NewReader(strings.Repeat("1\n", 20000)), `COPY events FROM STDIN`)
			must(t, err)
		},
		"an upload": func() {
			s.want(s.body(http.MethodPost, "/v1/tables/default/events/rows", strings.Repeat("{\"n\": 1}\n", 20000)), "20000")
		},
		"a live query": subscribe(`SELECT id FROM t WHERE id + n = 19999 AND n <> %d`),
		"a live join":  subscribe(`SELECT b.id FROM t a JOIN t b USING (id) WHERE a.n <> %d ORDER BY 1 DESC`),
	} {
		before := waits()
		s.until(name+" takes turns", func() bool {
			run()
			return waits() != before
		})
	}
}
