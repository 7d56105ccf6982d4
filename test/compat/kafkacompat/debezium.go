package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/port"
)

// schemaHistory checks that Debezium can store its schema history in a topic.
func schemaHistory(ctx context.Context, s *site) error {
	said, err := s.run(ctx, "", "History", s.broker.servers, s.prefix)
	if want := "CREATE TABLE t (id INT)\nALTER TABLE t ADD v TEXT\nDROP TABLE t"; err == nil && said != want {
		err = fmt.Errorf("the history is %q", said)
	}
	return err
}

// debezium uses Debezium to write the changes of a PostgreSQL table to a topic, with heartbeats.
func debezium(ctx context.Context, s *site) error {
	p, err := startPostgres(ctx, s.dir)
	if err != nil {
		return err
	}
	defer p.stop()
	if err := p.psql(ctx, "CREATE TABLE customers (id INT PRIMARY KEY, name TEXT); INSERT INTO customers VALUES (1, 'ann'), (2, 'bob')"); err != nil {
		return err
	}
	host, number, err := net.SplitHostPort(p.address)
	if err != nil {
		return err
	}
	worker, url, err := s.startWorker(ctx)
	if err != nil {
		return err
	}
	defer func() {
		_ = worker.cmd.Cancel() // the process may have exited
		_ = worker.wait()       // likewise
	}()
	config := map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": s.prefix,
		"database.hostname": host, "database.port": number, "database.user": "postgres", "database.password": "-", "database.dbname": "postgres",
		"heartbeat.interval.ms": "500", "key.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter": "org.apache.kafka.connect.json.JsonConverter",
	}
	body, err := json.Marshal(config)
	if err == nil {
		err = put(ctx, url+"/connectors/debezium/config", body)
	}
	if err != nil {
		return err
	}
	if err := s.captured(ctx, p); err != nil {
		return fmt.Errorf("%w\n%s", err, &worker.said)
	}
	return nil
}

// captured modifies the table and checks the operation codes of the events: snapshot, create,
// update and delete. A delete is followed by a tombstone.
func (s *site) captured(ctx context.Context, p *postgres) error {
	topic, heartbeat := s.prefix+".public.customers", "__debezium-heartbeat."+s.prefix
	reader, err := kgo.NewClient(kgo.SeedBrokers(s.broker.servers), kgo.ConsumeTopics(topic, heartbeat), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.MetadataMaxAge(time.Second), kgo.MetadataMinAge(time.Second/2), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer reader.Close()
	counts := map[string]int{}
	var ops strings.Builder
	until := func(want string) error {
		for ops.String() != want || counts[heartbeat] == 0 {
			fetches := reader.PollFetches(ctx)
			if ctx.Err() != nil || !strings.HasPrefix(want, ops.String()) {
				return fmt.Errorf("the changes are %q and not %q; records: %v", ops.String(), want, counts)
			}
			for _, r := range fetches.Records() {
				counts[r.Topic]++
				if r.Topic == topic {
					ops.WriteString(operation(r))
				}
			}
		}
		return nil
	}
	if err := until("rr"); err != nil {
		return err
	}
	if err := p.psql(ctx, "INSERT INTO customers VALUES (3, 'eve'); UPDATE customers SET name = 'eva' WHERE id = 3; DELETE FROM customers WHERE id = 1"); err != nil {
		return err
	}
	return until("rrcud-")
}

// operation returns the one-letter operation code of a change, or a hyphen for a tombstone.
func operation(r *kgo.Record) string {
	var event struct{ Payload struct{ Op string } }
	if r.Value == nil {
		return "-"
	}
	if err := json.Unmarshal(r.Value, &event); err != nil {
		return err.Error()
	}
	return event.Payload.Op
}

// postgres is a PostgreSQL server on loopback.
type postgres struct {
	bin, address string
	server       *running
	release      func()
}

// startPostgres starts a server in a directory. If the caller is root, the server runs as the user
// postgres, because PostgreSQL refuses to run as root.
func startPostgres(ctx context.Context, dir string) (*postgres, error) {
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil || len(found) == 0 {
		return nil, errors.New("PostgreSQL is not installed")
	}
	p := &postgres{bin: slices.Max(found)}
	if p.address, p.release, err = port.Reserve(); err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "postgres")
	if err := os.Mkdir(data, 0o700); err != nil {
		return nil, err
	}
	var as []string
	if os.Geteuid() == 0 {
		if as, err = handOver(data); err != nil {
			return nil, err
		}
	}
	initdb := append(slices.Clone(as), filepath.Join(p.bin, "initdb"), "-D", data, "-A", "trust", "-U", "postgres")
	if err := compile(ctx, "/", initdb[0], initdb[1:]...); err != nil {
		return nil, err
	}
	_, number, _ := strings.Cut(p.address, ":")
	p.server, err = launch(ctx, append(slices.Clone(as), filepath.Join(p.bin, "postgres"), "-D", data, "-p", number, "-c", "wal_level=logical",
		"-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=")...)
	if err != nil {
		return nil, err
	}
	for p.psql(ctx, "SELECT 1") != nil {
		select {
		case <-p.server.over:
			return nil, p.server.wait()
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, fmt.Errorf("PostgreSQL does not answer: %w", p.server.wait())
		}
	}
	return p, nil
}

// handOver makes the user postgres the owner of a directory. It returns a command prefix that runs
// a program as that user until this process exits.
func handOver(dir string) ([]string, error) {
	u, err := user.Lookup("postgres")
	if err != nil {
		return nil, err
	}
	uid, _ := strconv.Atoi(u.Uid) // IDs in the password file are numeric
	gid, _ := strconv.Atoi(u.Gid)
	for parent := filepath.Dir(dir); parent != os.TempDir() && parent != "/"; parent = filepath.Dir(parent) {
		if err := os.Chmod(parent, 0o711); err != nil { // otherwise only the owner has access
			return nil, err
		}
	}
	return []string{"setpriv", "--reuid", u.Uid, "--regid", u.Gid, "--clear-groups", "--pdeathsig", "KILL"}, os.Chown(dir, uid, gid)
}

func (p *postgres) psql(ctx context.Context, sql string) error {
	host, number, _ := strings.Cut(p.address, ":")
	return compile(ctx, "/", filepath.Join(p.bin, "psql"), "-h", host, "-p", number, "-U", "postgres", "-q", "-v", "ON_ERROR_STOP=1", "-c", sql)
}

func (p *postgres) stop() {
	_ = p.server.cmd.Cancel() // the process may have exited
	_ = p.server.wait()       // likewise
	p.release()
}
