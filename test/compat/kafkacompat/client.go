package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// client is a program that performs tasks with one Kafka client library.
type client struct {
	name string
	// command returns the command line for a task, or nil if the client does not support it.
	command func(task, servers, topic string, settings []string) []string
	signal  bool // stopped by a signal rather than by end of input

	nullIsEmpty bool // does not distinguish null from an empty string
}

// prepare compiles the clients into dir and returns them. The Java, Python and JavaScript clients
// are omitted if judges, the directory of their libraries, is empty.
func prepare(ctx context.Context, from, judges, dir string) ([]client, error) {
	golang := filepath.Join(dir, "clients")
	if err := compile(ctx, filepath.Join(from, "golang"), "go", "build", "-o", golang, "."); err != nil {
		return nil, err
	}
	all := []client{{name: "kcat", command: kcat, signal: true, nullIsEmpty: true}}
	if judges != "" {
		python := filepath.Join(judges, "python", "bin", "python")
		all = append(all,
			program("Java", java(judges, dir, "Client")...),
			program("confluent-kafka", python, filepath.Join(from, "client_confluent.py")),
			program("kafka-python", python, filepath.Join(from, "client_kafka_python.py")),
			program("aiokafka", python, filepath.Join(from, "client_aiokafka.py")),
			program("kafkajs", "env", "NODE_PATH="+filepath.Join(judges, "node_modules"), "node", filepath.Join(from, "client_kafkajs.cjs")),
		)
	}
	for _, name := range []string{"sarama", "kafka-go", "franz-go"} {
		c := program(name, golang, name)
		c.nullIsEmpty = name == "kafka-go"
		all = append(all, c)
	}
	return all, nil
}

// source returns the source directory of the client programs.
func source(ctx context.Context) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "kalamlog.dev/kalam").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return filepath.Join(strings.TrimSpace(string(root)), "test/compat/kafkacompat/testdata"), nil
}

// java returns the command line for a class, which may have been compiled into dir. The programs
// are small, so they start faster without the optimising compiler.
func java(judges, dir, class string, args ...string) []string {
	path := filepath.Join(judges, "java", "*") + string(os.PathListSeparator) + dir
	return append([]string{"java", "-XX:TieredStopAtLevel=1", "-Xmx512m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", path, class}, args...)
}

func compile(ctx context.Context, dir, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s in %s: %w\n%s", name, dir, err, said)
	}
	return nil
}

// program returns a client that implements the command line described in doc.go.
func program(name string, command ...string) client {
	return client{name: name, command: func(task, servers, topic string, settings []string) []string {
		return append(append(append([]string{}, command...), task, servers, topic), settings...)
	}}
}
