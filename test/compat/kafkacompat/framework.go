package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// framework is a tool, framework or test suite that uses a broker.
type framework struct {
	name  string // matched by -only
	what  string // human-readable description
	limit time.Duration
	try   func(ctx context.Context, s *site) error
}

func frameworks() []framework {
	return []framework{
		{"topics", "`kafka-topics`: create, describe, alter, list, delete", time.Minute, topicsTool},
		{"console", "`kafka-console-producer`, `kafka-console-consumer`", time.Minute, consoleTools},
		{"consumer-groups", "`kafka-consumer-groups`: list, describe, reset, delete", time.Minute, groupsTool},
		{"configs", "`kafka-configs`: alter, describe", time.Minute, configsTool},
		{"metadata-quorum", "`kafka-metadata-quorum`: describe", time.Minute, quorumTool},
		{"suite", "franz-go's test suite, with KIP-848 where it is offered", 5 * time.Minute, suite(nil, "-test.skip", "TestTxnEtl|Share")},
		{"suite-chaos", "franz-go's group tests, with connection failures", 5 * time.Minute, suite([]string{"KGO_TEST_CHAOS=1"}, "-test.run", "TestGroupETL")},
		{"suite-transactions", "franz-go's transaction tests", 5 * time.Minute, suite(nil, "-test.run", "TestTxnEtl")},
		{"streams", "Kafka Streams: `count()` with `exactly_once_v2`, killed once", 3 * time.Minute, streams},
		{"connect", "Kafka Connect in distributed mode: file to file, restarted once", 3 * time.Minute, connect},
		{"debezium", "Debezium: changes of a PostgreSQL table, with heartbeats", 3 * time.Minute, debezium},
		{"debezium-history", "Debezium: schema history", time.Minute, schemaHistory},
	}
}

// site is the environment in which a framework runs.
type site struct {
	broker *broker
	source string // directory of the programs
	judges string // directory of the libraries
	built  string // directory of the compiled programs
	dir    string // private working directory
	prefix string // prefix of topic and group names
}

// run runs a Java class to completion with the given input, and returns its output.
func (s *site) run(ctx context.Context, input, class string, args ...string) (string, error) {
	r, err := launch(ctx, java(s.judges, s.built, class, args...)...)
	if err != nil {
		return "", err
	}
	if _, err := r.input.Write([]byte(input)); err != nil {
		return "", fmt.Errorf("%s does not read its input: %w", class, r.wait())
	}
	if err := r.wait(); err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", class, strings.Join(args, " "), err, strings.Join(r.lines, "\n"))
	}
	return strings.Join(r.lines, "\n"), nil
}

// step is an invocation of a Kafka tool, with its expected output.
type step struct {
	args  string
	shows string
	input string
}

// steps runs commands of one tool.
func (s *site) steps(ctx context.Context, class string, all ...step) error {
	for _, one := range all {
		args := append([]string{"--bootstrap-server", s.broker.servers}, strings.Fields(one.args)...)
		said, err := s.run(ctx, one.input, class, args...)
		if err != nil {
			return err
		}
		if squeezed := strings.Join(strings.Fields(said), " "); !strings.Contains(squeezed, one.shows) {
			return fmt.Errorf("%s %s does not show %q:\n%s", class, one.args, one.shows, said)
		}
	}
	return nil
}

func quorumTool(ctx context.Context, s *site) error {
	return s.steps(ctx, "org.apache.kafka.tools.MetadataQuorumCommand",
		step{args: "describe --status", shows: "LeaderId: 1"},
		step{args: "describe --replication", shows: "Leader"},
	)
}

func topicsTool(ctx context.Context, s *site) error {
	const class = "org.apache.kafka.tools.TopicCommand"
	name := " --topic " + s.prefix
	err := s.steps(ctx, class,
		step{args: "--create --partitions 2 --replication-factor 1 --config cleanup.policy=compact" + name, shows: "Created topic"},
		step{args: "--describe" + name, shows: "PartitionCount: 2 ReplicationFactor: 1 Configs:"},
		step{args: "--describe" + name, shows: "cleanup.policy=compact"},
		step{args: "--alter --partitions 3" + name},
		step{args: "--describe" + name, shows: "Partition: 2 Leader: 1 Replicas: 1 Isr: 1"},
		step{args: "--list", shows: s.prefix},
		step{args: "--delete" + name},
	)
	if err != nil {
		return err
	}
	if said, err := s.run(ctx, "", class, "--bootstrap-server", s.broker.servers, "--list"); err != nil || strings.Contains(said, s.prefix) {
		return fmt.Errorf("the deleted topic is listed: %s, %w", said, err)
	}
	return nil
}

func consoleTools(ctx context.Context, s *site) error {
	if err := s.broker.create(ctx, s.prefix, 1); err != nil {
		return err
	}
	if err := s.steps(ctx, "org.apache.kafka.tools.ConsoleProducer", step{args: "--topic " + s.prefix, input: "one\ntwo\nthree\n"}); err != nil {
		return err
	}
	return s.steps(ctx, "org.apache.kafka.tools.consumer.ConsoleConsumer",
		step{args: "--from-beginning --max-messages 3 --topic " + s.prefix, shows: "one two three"})
}

func groupsTool(ctx context.Context, s *site) error {
	if err := s.broker.create(ctx, s.prefix, 1); err != nil {
		return err
	}
	if err := s.broker.write(ctx, numbered(s.prefix, "k", 10, 1)...); err != nil {
		return err
	}
	group := " --group " + s.prefix
	if err := s.steps(ctx, "org.apache.kafka.tools.consumer.ConsoleConsumer",
		step{args: "--from-beginning --max-messages 10 --topic " + s.prefix + group, shows: "v v v"}); err != nil {
		return err
	}
	return s.steps(ctx, "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
		step{args: "--list", shows: s.prefix},
		step{args: "--describe" + group, shows: s.prefix + " 0 10 10 0"},
		step{args: "--reset-offsets --to-offset 4 --execute --topic " + s.prefix + group, shows: s.prefix + " 0 4"},
		step{args: "--describe" + group, shows: s.prefix + " 0 4 10 6"},
		step{args: "--delete" + group, shows: "successful"},
	)
}

func configsTool(ctx context.Context, s *site) error {
	if err := s.broker.create(ctx, s.prefix, 1); err != nil {
		return err
	}
	topic := " --entity-type topics --entity-name " + s.prefix
	return s.steps(ctx, "kafka.admin.ConfigCommand",
		step{args: "--alter --add-config retention.ms=3600000,max.message.bytes=50000" + topic, shows: "Completed updating config"},
		step{args: "--describe" + topic, shows: "retention.ms=3600000"},
		step{args: "--alter --delete-config retention.ms" + topic, shows: "Completed updating config"},
		step{args: "--describe" + topic, shows: "max.message.bytes=50000"},
	)
}

// suite runs tests that are included in the franz-go module.
func suite(env []string, args ...string) func(context.Context, *site) error {
	return func(ctx context.Context, s *site) error {
		const tested = "github.com/twmb/franz-go/pkg/kgo"
		binary := filepath.Join(s.dir, "franz-go.test")
		if err := compile(ctx, s.source, "go", "test", "-c", "-o", binary, tested); err != nil {
			return err
		}
		list := exec.CommandContext(ctx, "go", "list", "-f", "{{.Dir}}", tested)
		list.Dir = s.source
		dir, err := list.Output() // where the tests look for files
		if err != nil {
			return err
		}
		command := []string{
			"env", "-C", strings.TrimSpace(string(dir)), "KGO_SEEDS=" + s.broker.servers, "KGO_TEST_RF=1", "KGO_TEST_RECORDS=5000",
			"KGO_TEST_MAX_TOPIC_PARTS=3", "KGO_LOG_LEVEL=none",
		}
		command = append(append(append(command, env...), binary, "-test.timeout", "5m", "-test.v"), args...)
		r, err := launch(ctx, command...)
		if err != nil {
			return err
		}
		if err := r.wait(); err != nil {
			return fmt.Errorf("%w\n%s", err, strings.Join(failures(r.lines), "\n"))
		}
		return nil
	}
}

// failures returns the output lines around failed tests.
func failures(lines []string) []string {
	var some []string
	for i, line := range lines {
		if strings.Contains(line, "--- FAIL") || strings.HasPrefix(line, "panic:") {
			some = append(some, lines[max(0, i-3):min(len(lines), i+4)]...)
		}
	}
	if len(some) == 0 {
		some = lines[max(0, len(lines)-20):]
	}
	return some[:min(len(some), 60)]
}
