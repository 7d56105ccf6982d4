package integration

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/internal/testkit/tty"
	"kalamlog.dev/kalam/test/fixture"
)

// subscribeFlags follows app.live of s with every flag.
func subscribeFlags(s *served) map[string]flagCase {
	s.sql(`CREATE TABLE app.live (id BIGINT PRIMARY KEY, n INTEGER); INSERT INTO app.live VALUES (1, 10)`)
	s.sql(`INSERT INTO app.live VALUES (2, 20); CREATE TABLE app.events (n INTEGER) WITH (type = 'stream')`)
	subscribe := func(sql string, more ...string) []string {
		return append([]string{"subscribe", sql, "--url", s.url, "--timeout", fixture.Patience.String(), "--count", "1"}, more...)
	}
	const all = `SELECT * FROM app.live`
	for _, name := range []string{"flagged", "replaced"} {
		command(s.t, "", subscribe(all, "--name", name)...)
	}
	return map[string]flagCase{
		"kalam subscribe --url":       {subscribe(`SELECT n FROM app.live WHERE id = 1`), `"row":{"n":10}`},
		"kalam subscribe --ca":        {subscribe(all, "--ca", "/ca.pemx"), "ca.pemx: no such file"},
		"kalam subscribe --user":      {[]string{"subscribe", all, "--url", s.as("ann:x"), "--user", "eve"}, "the password is wrong"},
		"kalam subscribe --format":    {subscribe(`SELECT n FROM app.live WHERE id = 2`, "--format", "csv"), "event,n\nrow,20\n"},
		"kalam subscribe --param":     {subscribe(`SELECT n FROM app.live WHERE id = $1 AND n = $2`, "--param", "2", "--param", "20"), `{"n":20}`},
		"kalam subscribe --namespace": {subscribe(`SELECT n FROM live WHERE id = 2`, "--namespace", "app"), `{"n":20}`},
		"kalam subscribe --dialect":   {subscribe(`SELECT n / 4 AS n FROM app.live WHERE id = 1`, "--dialect", "postgres"), `{"n":2}`},
		"kalam subscribe --from":      {subscribe(all, "--from", "earliest"), `"transition":"insert"`},
		"kalam subscribe --at-least":  {subscribe(all, "--at-least", "1:99999999"), "lies in the future"},
		"kalam subscribe --snapshot":  {subscribe(all, "--snapshot=false", "--timeout", "10ms"), "0 of 1 rows"},
		"kalam subscribe --last-rows": {subscribe(all, "--last-rows", "1"), `{"id":2,"n":20}`},
		"kalam subscribe --coalesce":  {subscribe(`SELECT * FROM app.events`, "--coalesce", "key"), "nothing to coalesce"},
		"kalam subscribe --name":      {subscribe(`SELECT n FROM app.live`, "--name", "flagged"), "another query is stored as flagged"},
		"kalam subscribe --replace":   {subscribe(`SELECT n FROM app.live WHERE id = 1`, "--name", "replaced", "--replace"), `{"n":10}`},
		"kalam subscribe --count":     {subscribe(all+` WHERE id < 0`, "--count", "7", "--timeout", "10ms"), "0 of 7 rows"},
		"kalam subscribe --timeout":   {subscribe(all+` WHERE id < 0`, "--timeout", "10ms"), "within 10ms"},
	}
}

// A live query on a terminal is a table that follows the writes of others until Ctrl-C.
func TestSubscribeOnATerminal(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	followOnATerminal(t, "SELECT player, score FROM games ORDER BY score DESC LIMIT 2")
	followOnATerminal(t, "SELECT a.player, b.score FROM games a JOIN games b USING (id) ORDER BY b.score DESC LIMIT 2")
}

func followOnATerminal(t *testing.T, sql string) {
	s := startWith(t, nil)
	s.sql(`CREATE TABLE games (id BIGINT PRIMARY KEY, player TEXT, score INTEGER); INSERT INTO games VALUES (1, 'ann', 10), (2, 'bob', 7)`)
	terminal, err := tty.Open(60, 20)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	code := make(chan int, 1)
	go func() {
		code <- kalamProgram.Run(ctx, []string{"subscribe", sql, "--url", s.url}, terminal.Program, terminal.Program, terminal.Program)
	}()
	shows := func(want string) {
		t.Helper()
		s.until("the terminal shows "+want, func() bool {
			got, _ := terminal.Screen()
			return strings.Contains(got, want)
		})
	}
	shows("│ ann    │    10 │\n│ bob    │     7 │\n└────────┴───────┘\n2 rows, live")
	s.sql(`INSERT INTO games VALUES (3, 'eve', 8)`)
	shows("│ ann    │    10 │\n│ eve    │     8 │\n└────────┴───────┘\n2 rows, live")
	cancel()
	select {
	case c := <-code:
		if c != 0 {
			t.Errorf("exit code %d", c)
		}
	case <-time.After(fixture.Patience):
		t.Fatal("the command does not end")
	}
	shows("│ eve    │     8 │\n└────────┴───────┘\n(2 rows)")
}

// TestTokenFile follows a live query for longer than its first token lasts. Others put the next one
// into the file.
func TestTokenFile(t *testing.T) {
	t.Parallel()
	s := newClockedNode(t, map[string]string{"cluster.groups": "1"})
	openAll(t, []*clockedNode{s}, 0)
	s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY); CREATE USER kim; GRANT SUBSCRIBE ON t TO kim`)
	file := filepath.Join(t.TempDir(), "token")
	renew := func(life string) {
		token := regexp.MustCompile(`kalam_\w+`).FindString(s.sql(`CREATE TOKEN 'for ` + life + `' FOR kim WITH (expires = '` + life + `')`))
		if err := os.WriteFile(file, []byte(token+"\n"), 0o600); err != nil || token == "" {
			t.Fatalf("the token is %q: %v", token, err)
		}
	}
	binary := fixture.Binary(t)
	renew("1 hour")
	cmd := exec.CommandContext(t.Context(), binary, "subscribe", "SELECT * FROM t", "--url", s.url, "--format", "csv", "--count", "2", "--timeout", "1m")
	cmd.Env = append(os.Environ(), "KALAM_TOKEN_FILE="+file)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s.awaitMetric("kalam_subscribe_attached 1")
	renew("30 days")
	s.sql(`INSERT INTO t VALUES (1)`)
	// The first token approaches its expiry only now that the file has the next one.
	const left = 12 * time.Second // the server checks every five seconds
	s.offset.Store(int64(time.Hour - left))
	<-time.After(left + 1500*time.Millisecond)
	s.sql(`INSERT INTO t VALUES (2)`)
	if err := cmd.Wait(); err != nil || out.String() != "event,id\ninsert,1\ninsert,2\n" || errs.Len() > 0 {
		t.Errorf("%v\n%s%s", err, out.String(), errs.String())
	}
}

// Programs get a line for each event, and a query with a name goes on where the last run ended.
func TestSubscribeGoesOnByName(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY)`)
	follow := func(count string, more ...string) string {
		t.Helper()
		out, errs, code := command(t, "", append([]string{"subscribe", "--url", s.url, "--name", "n", "--format", "csv", "--timeout", "1m", "--count", count}, more...)...)
		if code != 0 {
			t.Fatalf("exit code %d\n%s", code, errs)
		}
		return out
	}
	s.sql(`INSERT INTO t VALUES (1)`)
	if got := follow("1", "SELECT * FROM t", "--from", "earliest"); got != "event,id\ninsert,1\n" {
		t.Errorf("the first run printed %q", got)
	}
	s.sql(`INSERT INTO t VALUES (2); DELETE FROM t WHERE id = 1`)
	if got := follow("2"); got != "event,id\ninsert,2\ndelete,1\n" {
		t.Errorf("the second run printed %q", got)
	}
}
