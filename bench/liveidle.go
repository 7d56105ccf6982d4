package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/process"
)

const (
	queriesPerUser = 5
	joinEvery      = 4 // every fourth user has a join as the last query
	// chatTables takes the number of users. Each has a room and a folder with the user's number.
	chatTables = `CREATE TABLE rooms (id BIGINT PRIMARY KEY, name TEXT);
		CREATE TABLE members (member TEXT, room BIGINT, PRIMARY KEY (member, room));
		CREATE TABLE messages (room BIGINT, id BIGINT, body TEXT, PRIMARY KEY (room, id));
		CREATE POLICY joined ON messages USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
		CREATE TABLE notes (folder BIGINT, id BIGINT, body TEXT, PRIMARY KEY (folder, id)) WITH (type = 'user');
		CREATE ROLE staff; GRANT SELECT, SUBSCRIBE ON rooms, messages, notes TO staff;
		INSERT INTO rooms SELECT i, 'room ' || i FROM range(%[1]d) r(i);
		INSERT INTO members SELECT 'u' || i, i FROM range(%[1]d) r(i)`
	// chatRows takes the number of users and a key. It changes the result of every query.
	chatRows = `INSERT INTO messages SELECT i, %[2]d, 'a message' FROM range(%[1]d) r(i);
		INSERT INTO notes (_user, folder, id, body) SELECT 'u' || i, i, %[2]d, 'a note' FROM range(%[1]d) r(i)`
	// chatJoin and chatQueries take the number of a user, and a negative number that makes them distinct.
	chatJoin = `SELECT m.id, m.body, r.name FROM messages m JOIN rooms r ON r.id = m.room
		WHERE m.room = $1 AND m.id > $2 ORDER BY m.id DESC LIMIT 20`
)

var chatQueries = []string{
	`SELECT id, body FROM messages WHERE room = $1 AND id > $2`,
	`SELECT id, body FROM notes WHERE folder = $1 AND id > $2`,
	`SELECT id, body FROM messages WHERE room = $1 AND id > $2 ORDER BY id DESC LIMIT 20`,
	`SELECT count(*) AS notes FROM notes WHERE folder = $1 AND id > $2`,
	`SELECT id FROM messages WHERE room = $1 AND id > $2`,
}

// chat is a server on which each user has live queries that differ from those of all others.
type chat struct {
	*bench
	options process.Options
	pprof   string
	node    *process.Server
	root    *client
	crowd   audience
	queries int // of the crowd
	joins   int // among these
	guests  int // who have signed in
	serial  int // the last key of a message
}

// liveIdle measures what users cost who are only connected, and how their queries resume.
func (b liveBench) liveIdle(ctx context.Context) error {
	c := &chat{bench: b.bench, queries: max(queriesPerUser, b.rows/10)}
	return c.run(ctx, c.load, c.accountsAlone, c.open, c.idle, c.accountsWithCrowd, c.resume)
}

// liveIdleSets measures what users with sessions and sets of queries add to the cost of a sign-in.
func (b liveBench) liveIdleSets(ctx context.Context) error {
	c := &chat{bench: b.bench, queries: max(1, b.rows/1000) * queriesPerUser}
	return c.run(ctx, c.load, c.accountsAlone, c.accountsWithSets)
}

func (c *chat) run(ctx context.Context, steps ...func(context.Context) error) (err error) {
	if c.pprof = c.oltp.pprof; c.pprof == "" {
		if c.pprof, err = freeAddress(); err != nil {
			return err
		}
	}
	c.options = process.Options{
		Binary: c.binary, Data: filepath.Join(c.dir, "chat"),
		Args: []string{"--kafka=", "--postgres="}, // these listeners would reserve file descriptors
		Env: append(slices.Clone(whenTold), "KALAM_AUTH_ROOT_PASSWORD="+notesPassword, "KALAM_SERVER_PPROF="+c.pprof,
			"KALAM_SESSIONS_ENABLED=true", "KALAM_SESSIONS_ADDRESS_SIGNINS=0", "KALAM_LIMITS_ADDRESS_REQUESTS=0"),
	}
	defer os.RemoveAll(c.options.Data)
	if err := c.start(ctx); err != nil {
		return err
	}
	defer c.crowd.close()
	defer func() { c.node.Kill() }()
	for _, step := range steps {
		if err := errors.Join(step(ctx), c.crowd.err()); err != nil {
			return fmt.Errorf("%w\n%s", err, c.node.Output())
		}
	}
	return nil
}

func (c *chat) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	s, err := process.Start(ctx, c.options)
	if err == nil {
		c.node = s
	}
	return err
}

// mostConnections returns how many connections the open file limit leaves a server, less a margin.
func mostConnections() (int, error) {
	var files syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files)
	limit := int(min(files.Max, 1<<20))
	return (limit - min(limit/2, max(4096, limit/10))) * 95 / 100, err
}

// load creates the users and their rows, and distributes the queries among them.
func (c *chat) load(ctx context.Context) error {
	began := time.Now()
	most, err := mostConnections()
	if err != nil {
		return err
	}
	users := min(c.queries/queriesPerUser, most)
	if users == most {
		fmt.Fprintf(c.out, "  the open file limit allows only %d connections, so each user has more queries\n", most)
	}
	results, err := sqlAsRoot(ctx, c.node, fmt.Sprintf(chatTables, users)+"; CREATE TOKEN 'bench'")
	if err != nil {
		return err
	}
	token, err := tokenIn(results)
	if err != nil {
		return err
	}
	c.root = newClient(c.node.URL)
	c.root.authorization = "Bearer " + token
	tokens, err := createUsers(ctx, c.node, users)
	if err != nil {
		return err
	}
	for user, token := range tokens {
		v := &viewer{token: token}
		for i := 0; i*users+user < c.queries; i++ {
			request := wire.SubscribeRequest{SQL: chatQueries[i%len(chatQueries)], Params: chatParams(user, i)}
			v.queries = append(v.queries, viewerQuery{SubscribeRequest: request})
		}
		if user%joinEvery == 0 {
			v.queries[len(v.queries)-1].SQL = chatJoin
			c.joins++
		}
		c.crowd.users = append(c.crowd.users, v)
	}
	err = errors.Join(c.writeToAll(ctx), c.writeToAll(ctx), c.writeToAll(ctx))
	fmt.Fprintf(c.out, "  %d users, created in %.1f s\n", users, time.Since(began).Seconds())
	return err
}

func chatParams(user, query int) []json.RawMessage {
	return []json.RawMessage{json.RawMessage(strconv.Itoa(user)), json.RawMessage(strconv.Itoa(-1 - query))}
}

func (c *chat) writeToAll(ctx context.Context) error {
	c.serial++
	_, err := sqlAsRoot(ctx, c.node, fmt.Sprintf(chatRows, len(c.crowd.users), c.serial))
	return err
}

// open opens the one-table queries and measures their memory. Then it opens the joins.
func (c *chat) open(ctx context.Context) error {
	before, err := goMemoryMiB(ctx, c.pprof)
	if err != nil {
		return err
	}
	began := time.Now()
	err = c.crowd.open(ctx, c.node.URL, func(v *viewer) int {
		if v.queries[len(v.queries)-1].SQL == chatJoin {
			return len(v.queries) - 1
		}
		return len(v.queries)
	})
	if err != nil {
		return err
	}
	took := time.Since(began)
	after, err := goMemoryMiB(ctx, c.pprof)
	if err != nil {
		return err
	}
	began = time.Now()
	if err := c.crowd.open(ctx, c.node.URL, allQueries); err != nil {
		return err
	}
	took += time.Since(began)
	c.report("opening all queries, s", took.Seconds(), "%.1f   %d queries, of which %d are joins; %d users at a time", took.Seconds(), c.queries, c.joins, audienceOpeners)
	each := (after - before) * 1024 / float64(c.queries-c.joins)
	c.report("one-table query, KiB of heap and stacks", each, "%.1f   (budget: under 20)   in use after a garbage collection, including the connections", each)
	return nil
}

// goMemoryMiB makes a server collect its garbage, and returns the size of its heap and stacks.
func goMemoryMiB(ctx context.Context, pprof string) (float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+pprof+"/debug/pprof/heap?gc=1&debug=1", http.NoBody)
	if err != nil {
		return 0, err
	}
	reply, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer reply.Body.Close()
	profile, err := io.ReadAll(reply.Body)
	if err != nil {
		return 0, err
	}
	total := 0.0
	for _, field := range []string{"\n# HeapInuse = ", "\n# Stack = "} {
		_, value, _ := strings.Cut(string(profile), field)
		var size float64
		if _, err := fmt.Sscan(value, &size); err != nil {
			return 0, fmt.Errorf("read %q in the heap profile: %w", field, err)
		}
		total += size
	}
	return total / (1 << 20), nil
}

// idle measures the server while no result changes. A message that nobody sees is written every
// second, because the server sends progress events only while the log grows.
func (c *chat) idle(ctx context.Context) error {
	if err := awaitQuiet(c.node.PID()); err != nil {
		return err
	}
	before, err := processorSeconds(c.node.PID())
	if err != nil {
		return err
	}
	began := time.Now()
	for time.Since(began) < 5*c.each && ctx.Err() == nil {
		c.serial++
		if err := c.exec(fmt.Sprintf("INSERT INTO messages VALUES (-1, %d, 'unseen')", c.serial)); err != nil {
			return err
		}
		time.Sleep(time.Second)
	}
	after, err := processorSeconds(c.node.PID())
	if err != nil {
		return err
	}
	took := time.Since(began).Seconds()
	share := 100 * (after - before) / took
	c.report("idle, % of a core", share, "%.1f   (budget: under 3)   over %.0f s, with one unrelated write per second", share, took)
	resident, err := residentMiB(c.node.PID())
	c.report("idle, MiB resident", resident, "%.0f   the whole process, which is %.1f KiB per query", resident, resident*1024/float64(c.queries))
	return err
}

func (c *chat) exec(sql string) error {
	return c.root.post("/v1/sql", fmt.Appendf(nil, `{"sql":%q}`, sql))
}

// resume kills and restarts the server, resumes all queries, and checks that each receives a write.
func (c *chat) resume(ctx context.Context) error {
	resets := c.crowd.resets.Load()
	c.report("resets before the restart", float64(resets), "%d   (budget: 0)", resets)
	c.node.Kill()
	c.crowd.close()
	began := time.Now()
	if err := c.start(ctx); err != nil {
		return err
	}
	started := time.Now()
	if err := c.crowd.open(ctx, c.node.URL, allQueries); err != nil {
		return err
	}
	took := time.Since(started).Seconds()
	used, err := processorSeconds(c.node.PID())
	if err != nil {
		return err
	}
	c.report("resuming all queries after kill -9, s", took, "%.1f   after a start of %.1f s; both took %.1f s of server CPU", took, started.Sub(began).Seconds(), used)
	resumed := c.queries - int(c.crowd.resets.Load())
	c.report("queries resumed without a reset", float64(resumed), "%d   (budget: %d)", resumed, c.queries)
	began = time.Now()
	if err := c.writeToAll(ctx); err != nil {
		return err
	}
	for int(c.crowd.changed.Load()) < c.queries && time.Since(began) < time.Minute && c.crowd.err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	changed := c.crowd.changed.Load()
	c.report("queries that received the next write", float64(changed), "%d   (budget: %d)   in %.1f s", changed, c.queries, time.Since(began).Seconds())
	return nil
}
