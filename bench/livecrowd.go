package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"kalamlog.dev/kalam/test/process"
)

const (
	crowdWrites = 60 // of each kind
	// issueTables makes each user a member of project 0 and of another one.
	issueTables = `CREATE TABLE people (id BIGINT PRIMARY KEY, name TEXT); CREATE TABLE labels (issue BIGINT, name TEXT, PRIMARY KEY (issue, name));
		CREATE TABLE issues (id BIGINT PRIMARY KEY, project BIGINT, title TEXT, assignee BIGINT); CREATE INDEX ON issues (project, id);
		CREATE TABLE comments (issue BIGINT, id BIGINT, body TEXT, PRIMARY KEY (issue, id));
		CREATE TABLE members (member TEXT, project BIGINT, PRIMARY KEY (member, project));
		CREATE POLICY joined ON issues USING (project IN (SELECT project FROM members WHERE member = current_user_id()));
		CREATE ROLE staff; GRANT SELECT, SUBSCRIBE ON issues, people, labels, comments TO staff;
		INSERT INTO people SELECT i, 'person ' || i FROM range(1000) r(i);
		INSERT INTO issues SELECT i, i %% 100, 'issue ' || i, i %% 1000 FROM range(20000) r(i);
		INSERT INTO labels SELECT i, 'label ' || j FROM range(20000) a(i), range(2) b(j);
		INSERT INTO comments SELECT i, j, 'a comment' FROM range(20000) a(i), range(5) b(j);
		INSERT INTO members SELECT 'u' || i, (i + 1) * j FROM range(%d) a(i), range(2) b(j)`
	issuesShown = `SELECT i.id, i.title, p.name AS assignee, (SELECT list(name ORDER BY name) FROM labels WHERE issue = i.id) AS labels,
		(SELECT count(*) FROM comments WHERE issue = i.id) AS comments
		FROM issues i LEFT JOIN people p ON p.id = i.assignee WHERE i.project = 0 ORDER BY i.id DESC LIMIT 100`
	issuesAlone = `SELECT id, title, assignee FROM issues WHERE project = 0 ORDER BY id DESC LIMIT 100`
)

// crowdWrite is a statement that takes a serial number, and changes one row of each user's result.
type crowdWrite struct {
	name, sql string
	reaches   int // number of users whose result it changes; 0: all
}

// crowdQuery is a live query that all users open, and the writes that are measured with it.
type crowdQuery struct {
	name, sql string
	writes    []crowdWrite
}

// crowdUsers returns the number of users, which is 1,000 by default.
func (b liveBench) crowdUsers() int { return max(2, b.rows/1000) }

// liveCrowd measures the processor time of a write while many users watch one list.
func (b liveBench) liveCrowd(ctx context.Context) error {
	title := crowdWrite{name: "a new title", sql: "UPDATE issues SET title = 'title %d' WHERE id = 19900"}
	comment := crowdWrite{name: "a comment", sql: "INSERT INTO comments VALUES (19900, %d, 'another')"}
	err := b.withCrowd(ctx, b.crowdUsers(), issueTables,
		crowdQuery{"one table", issuesAlone, []crowdWrite{title}},
		crowdQuery{"join", issuesShown, []crowdWrite{title, comment}})
	b.ratio("a comment under a join / one table", "join: a comment, ms of CPU", "one table: a new title, ms of CPU", "at most 3")
	return err
}

// withCrowd starts a server and measures the queries in turn. tables is a script that takes the
// number of users, and creates their role staff.
func (b liveBench) withCrowd(ctx context.Context, count int, tables string, queries ...crowdQuery) error {
	s, err := b.fresh(ctx, append(slices.Clone(whenTold), "KALAM_AUTH_ROOT_PASSWORD="+notesPassword)...)
	if err != nil {
		return err
	}
	defer s.Kill()
	if _, err := sqlAsRoot(ctx, s, fmt.Sprintf(tables, count)); err != nil {
		return err
	}
	tokens, err := createUsers(ctx, s, count)
	if err != nil {
		return err
	}
	shared := newClient(s.URL)
	var users []*client
	for _, token := range tokens {
		c := *shared
		c.authorization = "Bearer " + token
		users = append(users, &c)
	}
	for _, q := range queries {
		if err := b.measureCrowd(ctx, s, users, q); err != nil {
			return fmt.Errorf("%s: %w", q.name, err)
		}
	}
	return nil
}

func (b liveBench) measureCrowd(ctx context.Context, s *process.Server, users []*client, q crowdQuery) error {
	arrivals := make(chan arrival, len(users))
	for _, c := range users {
		stop, err := c.subscribe(ctx, url.Values{"sql": {q.sql}}, func(a arrival) { arrivals <- a })
		if err != nil {
			return err
		}
		defer stop()
	}
	for _, w := range q.writes {
		reaches := cmp.Or(w.reaches, len(users))
		write := func() error {
			if _, err := sqlAsRoot(ctx, s, fmt.Sprintf(w.sql, time.Now().UnixMicro())); err != nil {
				return err
			}
			return awaitArrivals(arrivals, reaches)
		}
		if err := errors.Join(write(), write()); err != nil { // the users find each other
			return err
		}
		before, err := processorSeconds(s.PID())
		began, done := time.Now(), 0
		for ; err == nil && done < crowdWrites && time.Since(began) < 5*b.each; done++ {
			err = write()
		}
		took := time.Since(began) / time.Duration(done)
		after, unread := processorSeconds(s.PID())
		if err = errors.Join(err, unread); err != nil {
			return err
		}
		if len(arrivals) > 0 {
			return errors.New("a write has changed more than one row of a result")
		}
		each := (after - before) * 1000 / float64(done)
		b.report(q.name+": "+w.name+", ms of CPU", each, "%.2f   %d users have it after %.1f ms", each, reaches, took.Seconds()*1000)
	}
	return nil
}

func awaitArrivals(arrivals <-chan arrival, n int) error {
	timeout := time.After(time.Minute)
	for range n {
		select {
		case <-arrivals:
		case <-timeout:
			return errors.New("an event did not arrive")
		}
	}
	return nil
}
