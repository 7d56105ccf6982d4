package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/testkit/port"
)

// connect uses Kafka Connect to copy lines from one file to another through a topic. A second
// worker must resume where the first one stopped, without duplicates.
func connect(ctx context.Context, s *site) error {
	from, to := filepath.Join(s.dir, "from"), filepath.Join(s.dir, "to")
	var lines strings.Builder
	for round := range 2 {
		for i := range 50 {
			fmt.Fprintf(&lines, "line %d of round %d\n", i, round)
		}
		want := lines.String()
		if err := os.WriteFile(from, []byte(want), 0o600); err != nil {
			return err
		}
		worker, url, err := s.startWorker(ctx)
		if err != nil {
			return err
		}
		err = s.connectors(ctx, url, from, to)
		if err == nil {
			err = grow(ctx, to, want)
		}
		if err != nil {
			_ = worker.cmd.Cancel() // the process may have exited
			return fmt.Errorf("%w: %w", err, worker.wait())
		}
		if err := worker.end(); err != nil && worker.cmd.ProcessState.ExitCode() != stopped {
			return err
		}
	}
	return nil
}

// stopped is the exit status of a Java program terminated by SIGTERM.
const stopped = 143

// startWorker starts a Kafka Connect worker and returns the address of its REST API.
func (s *site) startWorker(ctx context.Context) (worker *running, url string, err error) {
	address, release, err := port.Reserve()
	if err != nil {
		return nil, "", err
	}
	context.AfterFunc(ctx, release)
	settings := filepath.Join(s.dir, "worker.properties")
	if err := os.WriteFile(settings, []byte(s.settings(address)), 0o600); err != nil {
		return nil, "", err
	}
	worker, err = launch(ctx, java(s.judges, s.built, "org.apache.kafka.connect.cli.ConnectDistributed", settings)...)
	if err != nil {
		return nil, "", err
	}
	worker.signal = true
	return worker, "http://" + address, nil
}

func (s *site) settings(address string) string {
	return strings.Join([]string{
		"bootstrap.servers=" + s.broker.servers,
		"listeners=http://" + address,
		"group.id=" + s.prefix,
		"key.converter=org.apache.kafka.connect.storage.StringConverter",
		"value.converter=org.apache.kafka.connect.storage.StringConverter",
		"offset.storage.topic=" + s.prefix + "-offsets",
		"config.storage.topic=" + s.prefix + "-configs",
		"status.storage.topic=" + s.prefix + "-status",
		"offset.storage.replication.factor=1",
		"config.storage.replication.factor=1",
		"status.storage.replication.factor=1",
	}, "\n") + "\n"
}

// connectors creates the source and sink connectors unless they exist.
func (s *site) connectors(ctx context.Context, url, from, to string) error {
	const file = "org.apache.kafka.connect.file.FileStream"
	for name, config := range map[string]map[string]string{
		"source": {"connector.class": file + "SourceConnector", "file": from, "topic": s.prefix + "-lines"},
		"sink":   {"connector.class": file + "SinkConnector", "file": to, "topics": s.prefix + "-lines"},
	} {
		body, err := json.Marshal(config)
		if err != nil {
			return err
		}
		if err := put(ctx, url+"/connectors/"+name+"/config", body); err != nil {
			return err
		}
	}
	return nil
}

// put retries a request until the worker responds and has joined its group.
func put(ctx context.Context, url string, body []byte) error {
	last := "it does not answer"
	for ctx.Err() == nil {
		req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		if res, err := http.DefaultClient.Do(req); err == nil {
			said, _ := io.ReadAll(res.Body)
			res.Body.Close()
			if res.StatusCode < http.StatusMultipleChoices {
				return nil
			}
			last = fmt.Sprintf("%s: %s", res.Status, said)
		}
		time.Sleep(200 * time.Millisecond)
	}
	return fmt.Errorf("%s: %s", url, last)
}

// grow waits until a file's content equals want. It fails if the content is not a prefix of want.
func grow(ctx context.Context, path, want string) error {
	for {
		got, err := os.ReadFile(path)
		if err == nil && string(got) == want {
			return nil
		}
		if !strings.HasPrefix(want, string(got)) || ctx.Err() != nil {
			return fmt.Errorf("the file at the end of the chain has %d lines, and not the %d of the first one: %.300q", bytes.Count(got, []byte("\n")), strings.Count(want, "\n"), got)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
