package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/process"
)

// follower is a Kalam server that subscribes to the source.
type follower struct {
	server         *process.Server
	source, target conn
	marker         int // the last value written to histories.marker
}

// installTrigger creates Kalam's event trigger in the source.
func installTrigger(ctx context.Context, binary string, source conn) error {
	var stderr strings.Builder
	command := exec.CommandContext(ctx, binary, "subscription-trigger")
	command.Stderr = &stderr
	sql, err := command.Output()
	if err != nil {
		return fmt.Errorf("kalam subscription-trigger: %w\n%s", err, &stderr)
	}
	return source.exec(ctx, string(sql))
}

func startFollower(ctx context.Context, binary, data string, log io.Writer, source conn, url string) (*follower, error) {
	server, err := process.Start(ctx, process.Options{Binary: binary, Data: data, Log: log})
	if err != nil {
		return nil, err
	}
	f := &follower{server: server, source: source}
	_, err = server.SQL(ctx, "CREATE SUBSCRIPTION s CONNECTION "+literal(url)+" PUBLICATION p")
	if err == nil {
		f.target, err = connect(ctx, "postgresql://root@"+server.Postgres+"/kalam?sslmode=disable")
	}
	if err != nil {
		server.Kill()
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	return f, nil
}

func (f *follower) close(ctx context.Context) {
	f.target.close(ctx)
	f.server.Kill()
}

// errStopped reports that the whole subscription has stopped.
var errStopped = errors.New("the subscription has stopped")

// status returns the subscription's row of system.connectors, or errStopped.
func (f *follower) status(ctx context.Context) (row, error) {
	r, err := f.target.query(ctx, "SELECT state, lag, detail, error, source_position FROM system.connectors")
	if err != nil {
		return nil, fmt.Errorf("read system.connectors: %w", err)
	}
	status := r.rows[0]
	if status["state"] == "stopped" {
		return nil, fmt.Errorf("%w: %s", errStopped, status["error"])
	}
	return status, nil
}

// catchUp waits until the subscription claims to have all that the source has committed. The lag is
// measured periodically, so a lag of 0 counts only together with a source_position after a new marker.
func (f *follower) catchUp(ctx context.Context, timeout time.Duration) error {
	f.marker++
	marker := strconv.Itoa(f.marker)
	if err := f.source.exec(ctx, "UPDATE histories.marker SET n = "+marker); err != nil {
		return err
	}
	end, err := f.source.query(ctx, "SELECT pg_current_wal_flush_lsn() AS lsn")
	if err != nil {
		return err
	}
	for start := time.Now(); pause(ctx); {
		arrived, readErr := f.target.query(ctx, "SELECT n FROM histories.marker WHERE n = "+marker)
		status, err := f.status(ctx)
		if err != nil {
			return err
		}
		complete := status["state"] == "running" && status["lag"] == "0" && walPosition(status["source_position"]) >= walPosition(end.rows[0]["lsn"])
		if len(arrived.rows) == 1 && (complete || status["state"] == "degraded" && !strings.Contains(status["detail"], ": ")) {
			return nil
		}
		if time.Since(start) > timeout {
			return errors.Join(fmt.Errorf("the subscription is still behind after %s: %v", timeout, status), readErr)
		}
	}
	return ctx.Err()
}

// walPosition returns 0 for a text that is none.
func walPosition(text string) uint64 {
	var high, low uint64
	_, _ = fmt.Sscanf(text, "%X/%X", &high, &low)
	return high<<32 | low
}

// followed is a table of the subscription.
type followed struct {
	quoted string // its name in Kalam
	stop   string // why it has stopped, if it has
}

// tables returns the tables of the subscription by their names in the source.
func (f *follower) tables(ctx context.Context) (map[string]followed, error) {
	r, err := f.target.query(ctx, "SELECT * FROM system.connector_tables")
	if err != nil {
		return nil, fmt.Errorf("read system.connector_tables: %w", err)
	}
	tables := map[string]followed{}
	for _, t := range r.rows {
		schema := t["namespace"]
		if schema == "default" {
			schema = "public"
		}
		if schema == "histories" || t["state"] == "released" {
			continue
		}
		source, ok := t["source"]
		if !ok { // release 0.4 lacks the column
			source = schema + "." + t["name"]
		}
		table := followed{quoted: identifier(schema) + "." + identifier(t["name"])}
		if t["state"] == "stopped" {
			table.stop = "stopped: " + t["error"]
		}
		tables[strings.ReplaceAll(source, `"`, "")] = table
	}
	return tables, nil
}
