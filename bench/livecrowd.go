package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"kalamlog.dev/kalam/test/process"
)

const (
	crowdUsers  = 1000
	crowdWrites = 60 // of each kind
	issueTables = `CREATE TABLE people (id BIGINT PRIMARY KEY, name TEXT); CREATE TABLE labels (issue BIGINT, name TEXT, PRIMARY KEY (issue, name));
		CREATE TABLE issues (id BIGINT PRIMARY KEY, project BIGINT, title TEXT, assignee BIGINT); CREATE INDEX ON issues (project, id);
		CREATE TABLE comments (issue BIGINT, id BIGINT, body TEXT, PRIMARY KEY (issue, id));
		CREATE TABLE members (member TEXT, project BIGINT, PRIMARY KEY (member, project));
		CREATE POLICY joined ON issues USING (project IN (SELECT project FROM members WHERE member = current_user_id()));
		CREATE ROLE staff; GRANT SELECT, SUBSCRIBE ON issues, people, labels, comments TO staff;
		INSERT INTO people SELECT i, 'person ' || i FROM range(1000) r(i);
		INSERT INTO issues SELECT i, i % 100, 'issue ' || i, i % 1000 FROM range(20000) r(i);
		INSERT INTO labels SELECT i, 'label ' || j FROM range(20000) a(i), range(2) b(j);
		INSERT INTO comments SELECT i, j, 'a comment' FROM range(20000) a(i), range(5) b(j)`
	// issueUser takes the number of a user, who is a member of project 0 and of another one.
	issueUser   = `INSERT INTO members VALUES ('u%[1]d', 0), ('u%[1]d', %[1]d + 1); CREATE USER u%[1]d IN ROLE staff; CREATE TOKEN 'bench' FOR u%[1]d`
	issuesShown = `SELECT i.id, i.title, p.name AS assignee, (SELECT list(name ORDER BY name) FROM labels WHERE issue = i.id) AS labels,
		(SELECT count(*) FROM comments WHERE issue = i.id) AS comments
		FROM issues i LEFT JOIN people p ON p.id = i.assignee WHERE i.project = 0 ORDER BY i.id DESC LIMIT 100`
	issuesAlone = `SELECT id, title, assignee FROM issues WHERE project = 0 ORDER BY id DESC LIMIT 100`
)

// crowdWrite is a statement that takes a serial number, and changes one row of every user's result.
type crowdWrite struct{ name, sql string }

// liveCrowd measures the processor time of a write while many users watch one list.
func (b liveBench) liveCrowd(ctx context.Context) error {
	s, err := b.fresh(ctx, append(slices.Clone(whenTold), "KALAM_AUTH_ROOT_PASSWORD="+notesPassword)...)
	if err != nil {
		return err
	}
	defer s.Kill()
	users, err := loadIssues(ctx, s)
	if err != nil {
		return err
	}
	title := crowdWrite{"a new title", "UPDATE issues SET title = 'title %d' WHERE id = 19900"}
	comment := crowdWrite{"a comment", "INSERT INTO comments VALUES (19900, %d, 'another')"}
	if err := b.measureCrowd(ctx, s, users, "one table", issuesAlone, title); err != nil {
		return err
	}
	if err := b.measureCrowd(ctx, s, users, "join", issuesShown, title, comment); err != nil {
		return err
	}
	b.ratio("a comment under a join / one table", "join: a comment, ms of CPU", "one table: a new title, ms of CPU", "at most 3")
	return nil
}

// loadIssues returns the clients of the users.
func loadIssues(ctx context.Context, s *process.Server) (users []*client, _ error) {
	if _, err := sqlAsRoot(ctx, s, issueTables); err != nil {
		return nil, err
	}
	shared := newClient(s.URL)
	for i := range crowdUsers {
		results, err := sqlAsRoot(ctx, s, fmt.Sprintf(issueUser, i))
		if err != nil {
			return nil, err
		}
		token, err := tokenIn(results)
		if err != nil {
			return nil, err
		}
		c := *shared
		c.authorization = "Bearer " + token
		users = append(users, &c)
	}
	return users, nil
}

func (b liveBench) measureCrowd(ctx context.Context, s *process.Server, users []*client, name, sql string, writes ...crowdWrite) error {
	arrivals := make(chan arrival, len(users))
	for _, c := range users {
		stop, err := c.subscribe(ctx, url.Values{"sql": {sql}}, func(a arrival) { arrivals <- a })
		if err != nil {
			return err
		}
		defer stop()
	}
	for _, w := range writes {
		write := func() error {
			if _, err := sqlAsRoot(ctx, s, fmt.Sprintf(w.sql, time.Now().UnixMicro())); err != nil {
				return err
			}
			return awaitArrivals(arrivals, len(users))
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
		each := (after - before) * 1000 / float64(done)
		b.report(name+": "+w.name+", ms of CPU", each, "%.1f   %d users have it after %.1f ms", each, len(users), took.Seconds()*1000)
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
