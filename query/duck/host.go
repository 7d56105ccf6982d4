package duck

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/call/hosted"
)

// Host supplies the tables and functions that depend on the session of a read. Within a view, that is
// still the session of the reader, and never the view's owner.
type Host interface {
	// Table returns the contents of a Computed that is Hosted. It may omit the columns that a query does
	// not name.
	Table(name, query string) ([]datum.Field, [][]datum.Value, error)
	// Source gets the calls of DuckDB's threads one at a time.
	hosted.Source
}

// HostFunction takes a name and a list of texts, and returns the text that Host.Call computes.
const HostFunction = hosted.Function

const (
	hostVariable = "kalam_host"
	hostCallback = "kalam_call_host"
	hostMacro    = "CREATE MACRO " + HostFunction + "(name, args) AS " + hostCallback + "(getvariable('" + hostVariable + "')::TEXT, name, args::TEXT[])"
)

// hosts has the *lockedHost of each open snapshot under a random key. A callback gets no other context.
var hosts sync.Map

type lockedHost struct {
	sync.Mutex
	Host
}

func errNoHost() error {
	return problem.New(problem.Unsupported, "PostgreSQL's catalog can be read only by a query in PostgreSQL's dialect")
}

// showHosted fills the hosted tables of the read, and connects HostFunction until s is closed.
func (o *opening) showHosted(ctx context.Context, s *Snapshot) error {
	var host Host
	if o.Host != nil && strings.Contains(o.Text, HostFunction) {
		s.hostKey, host = rand.Text(), o.Host(ctx)
		hosts.Store(s.hostKey, &lockedHost{Host: host})
		if err := o.conn.Exec(ctx, "SET VARIABLE "+hostVariable+" = "+sqlquote.String(s.hostKey)); err != nil {
			return err
		}
	}
	for _, c := range o.Own {
		switch {
		case c.Hosted == nil:
			continue
		case o.Host == nil:
			return errNoHost()
		case host == nil:
			host = o.Host(ctx)
		}
		columns, rows, err := host.Table(c.Name, o.Text)
		if err != nil {
			return err
		}
		own := &Computed{Namespace: c.Namespace, Name: c.Name, Columns: columns}
		if err := own.put(ctx, o.conn, "temp", "main", rows); err != nil {
			return fmt.Errorf("fill %s: %w", c.Name, err)
		}
	}
	return nil
}

func prepareHostCall(types []datum.Type, _ []datum.Value) (evaluator, error) {
	if len(types) != 3 {
		return nil, errNoHost()
	}
	return callHost, nil
}

func callHost(row datum.Row) (v datum.Value, err error) {
	found, _ := hosts.Load(row.Column(0).String())
	host, ok := found.(*lockedHost)
	if !ok {
		return v, errNoHost()
	}
	host.Lock()
	defer host.Unlock()
	defer recoverCall(&err)
	return host.Call(row.Column(1).String(), row.Column(2).List())
}

// recoverCall must be deferred by a function that DuckDB calls, because a panic cannot unwind through
// DuckDB. It leaves a *problem.Error or nil.
func recoverCall(err *error) {
	if failure := recover(); failure != nil {
		*err = fmt.Errorf("%v", failure)
	}
	if *err != nil && problem.As(*err) == nil {
		*err = problem.New(problem.Internal, "a function has failed: %v", *err)
	}
}
