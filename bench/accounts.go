package main

import (
	"bytes"
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/test/process"
)

const (
	usersPerScript = 500
	accountRuns    = 5 // of each operation; the median is reported
)

// createUsers creates the users u0, u1, ... in the role staff, and returns an API token of each.
func createUsers(ctx context.Context, s *process.Server, n int) (tokens []string, _ error) {
	for from := 0; from < n; from += usersPerScript {
		to := min(n, from+usersPerScript)
		if _, err := sqlAsRoot(ctx, s, "BEGIN;"+script("CREATE USER u%d IN ROLE staff", from, to)+"COMMIT"); err != nil {
			return nil, err
		}
		results, err := sqlAsRoot(ctx, s, script("CREATE TOKEN 'bench' FOR u%d", from, to))
		if err != nil {
			return nil, err
		}
		for i := range results {
			token, err := tokenIn(results[:i+1])
			if err != nil {
				return nil, err
			}
			tokens = append(tokens, token)
		}
	}
	return tokens, nil
}

// script repeats a statement for the numbers from `from` up to, but not including, `to`.
func script(statement string, from, to int) string {
	var all strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&all, statement+";", i)
	}
	return all.String()
}

// cheapHash returns a SCRAM verifier of notesPassword, with which many users can sign in quickly.
func cheapHash() (string, error) {
	salt := make([]byte, 16)
	salted, err := pbkdf2.Key(sha256.New, notesPassword, salt, credential.FewestIterations, sha256.Size)
	verifier := credential.NewVerifier(credential.SCRAMSHA256, credential.FewestIterations, salt, salted)
	return credential.FormatVerifiers([]credential.Verifier{verifier}), err
}

// signIn returns the access token of a new session.
func (c *chat) signIn(ctx context.Context, user string) (string, error) {
	var session wire.Session
	body := fmt.Appendf(nil, `{"user":%q,"password":%q}`, user, notesPassword)
	err := c.node.Call(ctx, http.MethodPost, "/v1/auth/signin", "application/json", bytes.NewReader(body), nil, &session)
	return session.Token, err
}

// accountsAlone creates a user for each sign-in, because the server caches a verified password.
// Then it measures the operations while nobody is connected.
func (c *chat) accountsAlone(ctx context.Context) error {
	if err := c.exec(script("CREATE USER guest%d PASSWORD '"+notesPassword+"'", 0, 2*accountRuns)); err != nil {
		return err
	}
	return c.accounts(ctx, "alone")
}

func (c *chat) accountsWithCrowd(ctx context.Context) error { return c.accounts(ctx, "crowd") }

// accountsWithSets measures the operations while users with sessions have one set of queries each.
func (c *chat) accountsWithSets(ctx context.Context) error {
	var sets audience
	defer sets.close()
	users := len(c.crowd.users)
	hash, err := cheapHash()
	if err != nil {
		return err
	}
	if err := c.exec("BEGIN;" + script("ALTER USER u%d PASSWORD '"+hash+"'", 0, users) + "COMMIT"); err != nil {
		return err
	}
	for user := range users {
		token, err := c.signIn(ctx, fmt.Sprint("u", user))
		if err != nil {
			return err
		}
		var set viewerQuery
		for i, sql := range append([]string{chatJoin}, chatQueries[:queriesPerUser-1]...) {
			set.Queries = append(set.Queries, wire.SetQuery{SQL: sql, Params: chatParams(user, i)})
		}
		sets.users = append(sets.users, &viewer{token: token, queries: []viewerQuery{set}})
	}
	if err := sets.open(ctx, c.node.URL, allQueries); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "  each has a session and a set of %d queries, of which one is a join\n", queriesPerUser)
	return errors.Join(c.accounts(ctx, "sets"), sets.err())
}

// accounts reports the processor time of operations on users who have no live queries.
func (c *chat) accounts(ctx context.Context, state string) error {
	for _, op := range []struct {
		name string
		run  func(i int) error
	}{
		{"sign-in", func(int) error {
			c.guests++
			_, err := c.signIn(ctx, fmt.Sprint("guest", c.guests-1))
			return err
		}},
		{"CREATE USER", func(i int) error { return c.exec(fmt.Sprintf("CREATE USER %s%d IN ROLE staff", state, i)) }},
		{"CREATE TOKEN", func(int) error { return c.exec("CREATE TOKEN 'bench' FOR guest0") }},
	} {
		cost, err := c.medianCost(op.run)
		if err != nil {
			return fmt.Errorf("%s: %w", op.name, err)
		}
		name := op.name + ", ms of CPU, "
		c.report(name+state, cost, "%.1f   until the server is quiet again", cost)
		if state != "alone" {
			c.ratio(op.name+", "+state+" / alone", name+state, name+"alone", "1")
		}
	}
	return nil
}

// medianCost returns the milliseconds of processor time from the start of an operation until the
// server is quiet again. Operations in quick succession would share the work that they cause.
func (c *chat) medianCost(run func(i int) error) (float64, error) {
	pid := c.node.PID()
	if err := awaitQuiet(pid); err != nil {
		return 0, err
	}
	var costs []time.Duration
	for began := time.Now(); len(costs) < accountRuns && (len(costs) == 0 || time.Since(began) < c.each); {
		before, err := processorSeconds(pid)
		if err = errors.Join(err, run(len(costs)), awaitQuiet(pid)); err != nil {
			return 0, err
		}
		after, err := processorSeconds(pid)
		if err != nil {
			return 0, err
		}
		costs = append(costs, time.Duration((after-before)*float64(time.Second)))
	}
	return summarise(costs, 0).at(.5), nil
}

// awaitQuiet waits until a process uses less than a tenth of a core, for at most 10 seconds.
func awaitQuiet(pid int) error {
	const interval = 50 * time.Millisecond
	before, err := processorSeconds(pid)
	for began := time.Now(); err == nil && time.Since(began) < 10*time.Second; {
		time.Sleep(interval)
		var after float64
		if after, err = processorSeconds(pid); after-before < interval.Seconds()/10 {
			break
		}
		before = after
	}
	return err
}
