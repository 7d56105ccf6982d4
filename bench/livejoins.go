package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/process"
)

const (
	ticketsPerUser = 1000 // in the user's own project
	ticketTables   = `CREATE TABLE people (id BIGINT PRIMARY KEY, name TEXT); CREATE TABLE labels (id BIGINT PRIMARY KEY, name TEXT);
		CREATE TABLE tickets (id BIGINT PRIMARY KEY, project BIGINT, title TEXT, assignee BIGINT, label BIGINT);
		CREATE INDEX ON tickets (project, id);
		CREATE TABLE members (member TEXT, project BIGINT, PRIMARY KEY (member, project));
		CREATE POLICY joined ON tickets USING (project IN (SELECT project FROM members WHERE member = current_user_id()));
		CREATE ROLE staff; GRANT SELECT, SUBSCRIBE, INSERT ON tickets, people, labels TO staff`
	// ticketRows takes the number of a user, a range of keys, and the numbers of users and rows.
	ticketRows = `INSERT INTO people SELECT i, 'person ' || i FROM range(%[2]d, %[3]d) r(i);
		INSERT INTO labels SELECT i, 'label ' || i FROM range(%[2]d, %[3]d) r(i);
		INSERT INTO tickets SELECT i, i %% %[4]d, 'ticket ' || i, i * 7919 %% %[5]d, i * 104729 %% %[5]d FROM range(%[2]d, %[3]d) r(i);
		INSERT INTO members VALUES ('u%[1]d', %[1]d); CREATE USER u%[1]d IN ROLE staff; CREATE TOKEN 'bench' FOR u%[1]d`
	ticketsJoined = `SELECT t.id, t.title, p.name AS assignee, l.name AS label FROM tickets t
		LEFT JOIN people p ON p.id = t.assignee LEFT JOIN labels l ON l.id = t.label WHERE t.project = $1 ORDER BY t.id DESC LIMIT 50`
	ticketsAlone = `SELECT id, title, assignee, label FROM tickets WHERE project = $1 ORDER BY id DESC LIMIT 50`
)

// tracker is a server on which each user follows the newest tickets of another project.
type tracker struct {
	*bench
	node     *process.Server
	users    []*client
	tickets  int
	arrivals chan arrival
	stops    []func()
}

// liveJoins compares a live join of three tables with its SELECT, and with a live query on one table.
func (b liveBench) liveJoins(ctx context.Context) error {
	s, err := b.fresh(ctx, append(slices.Clone(whenTold), "KALAM_AUTH_ROOT_PASSWORD="+notesPassword)...)
	if err != nil {
		return err
	}
	defer s.Kill()
	t := &tracker{bench: b.bench, node: s, arrivals: make(chan arrival, 1)}
	if err := t.load(ctx, max(1, b.rows/ticketsPerUser)); err != nil {
		return err
	}
	fmt.Fprintf(b.out, "  %d users, three tables of %d rows\n", len(t.users), t.tickets)
	if err := t.measure(ctx, "join", ticketsJoined); err != nil {
		return err
	}
	if err := t.measure(ctx, "one table", ticketsAlone); err != nil {
		return err
	}
	b.ratio("opening a join / its SELECT", "join: open p50 ms", "join: SELECT p50 ms", "at most 3")
	b.ratio("write to event, join / one table", "join: write to event p50 ms", "one table: write to event p50 ms", "at most 3")
	return nil
}

func (t *tracker) load(ctx context.Context, users int) error {
	if _, err := sqlAsRoot(ctx, t.node, ticketTables); err != nil {
		return err
	}
	t.tickets = users * ticketsPerUser
	shared := newClient(t.node.URL)
	for i := range users {
		results, err := sqlAsRoot(ctx, t.node, fmt.Sprintf(ticketRows, i, i*ticketsPerUser, (i+1)*ticketsPerUser, users, t.tickets))
		if err != nil {
			return err
		}
		token, err := tokenIn(results)
		if err != nil {
			return err
		}
		c := *shared
		c.authorization = "Bearer " + token
		t.users = append(t.users, &c)
	}
	return nil
}

func sqlAsRoot(ctx context.Context, s *process.Server, sql string) ([]wire.Result, error) {
	var reply wire.SQLReply
	header := http.Header{"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte("root:"+notesPassword))}}
	err := s.Call(ctx, http.MethodPost, "/v1/sql", "application/json", strings.NewReader(fmt.Sprintf(`{"sql":%q}`, sql)), header, &reply)
	return reply.Results, err
}

// measure opens a query for all users, and then lets them write in turn.
func (t *tracker) measure(ctx context.Context, name, sql string) error {
	defer func() {
		for _, stop := range t.stops {
			stop()
		}
		t.stops = nil
	}()
	for user := range t.users { // fills the caches, which would otherwise count as memory of the queries
		if _, err := t.query(user, sql); err != nil {
			return err
		}
	}
	time.Sleep(quiet)
	before, err := residentMiB(t.node.PID())
	if err != nil {
		return err
	}
	if err := t.open(ctx, name, sql); err != nil {
		return err
	}
	time.Sleep(quiet)
	after, err := residentMiB(t.node.PID())
	if err != nil {
		return err
	}
	each := (after - before) * 1024 / float64(len(t.users))
	t.report(name+": KiB of server memory per query", each, "%.0f   %.0f MiB before, %.0f after", each, before, after)
	writes, err := closedLoop(ctx, 1, t.each, func(_, i int) error { return t.write(i % len(t.users)) })
	if err == nil {
		t.reportTimes(name+": write to event", writes)
	}
	return err
}

func (t *tracker) query(user int, sql string) (time.Duration, error) {
	began := time.Now()
	err := t.users[user].post("/v1/sql", fmt.Appendf(nil, `{"sql":%q,"params":[%d]}`, sql, user))
	return time.Since(began), err
}

// open times each user's SELECT and live query, both with warm caches and an established connection.
func (t *tracker) open(ctx context.Context, name, sql string) error {
	selects, opens := make([]time.Duration, len(t.users)), make([]time.Duration, len(t.users))
	for user, c := range t.users {
		var err error
		for range 2 {
			if selects[user], err = t.query(user, sql); err != nil {
				return err
			}
		}
		began := time.Now()
		stop, err := c.subscribe(ctx, url.Values{"sql": {sql}, "params": {fmt.Sprintf("[%d]", user)}}, func(a arrival) { t.arrivals <- a })
		if err != nil {
			return err
		}
		opens[user], t.stops = time.Since(began), append(t.stops, stop)
	}
	t.reportTimes(name+": SELECT", summarise(selects, 0))
	t.reportTimes(name+": open", summarise(opens, 0))
	return nil
}

// write inserts a ticket and waits for its event.
func (t *tracker) write(user int) error {
	t.tickets++
	ticket := fmt.Appendf(nil, `{"id":%d,"project":%d,"title":"new","assignee":%[2]d,"label":%[2]d}`, t.tickets, user)
	if err := t.users[user].post("/v1/tables/default/tickets/rows", ticket); err != nil {
		return err
	}
	select {
	case a := <-t.arrivals:
		if a.id != int64(t.tickets) {
			return fmt.Errorf("ticket %d arrived in place of %d", a.id, t.tickets)
		}
		return nil
	case <-time.After(10 * time.Second):
		return errors.New("the event did not arrive")
	}
}

func (t *tracker) reportTimes(name string, times timing) {
	t.report(name+" p50 ms", times.at(.5), "%.3f   p99 %.3f", times.at(.5), times.at(.99))
}
