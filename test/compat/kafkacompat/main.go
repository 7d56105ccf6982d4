package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"kalamlog.dev/kalam/test/compat/apachekafka"
	"kalamlog.dev/kalam/test/process"
)

const usage = `Usage: go run ./test/compat/kafkacompat [flags]

Tries Kafka's clients, tools and frameworks on a broker and prints what worked
as Markdown. What a client said when something failed goes to standard error.
"make kafka-compat" fetches the clients and runs everything against Kalam.

Flags:
`

func main() {
	binary := flag.String("binary", "bin/kalam", "`path` of the server to start and judge")
	apache := flag.Bool("apache", false, "judge an Apache Kafka instead, which is started")
	servers := flag.String("servers", "", "`address` of a running broker to judge instead")
	judges := flag.String("judges", ".cache/kafka-judges", "`directory` of the clients, as the Makefile fetches them")
	only := flag.String("only", "", "`pattern` of the cells to run, such as ^sarama/ or /groups; empty: all")
	limit := flag.Duration("limit", time.Minute, "`time` that a client may take for a cell")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *binary, *apache, *servers, *judges, *only, *limit)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "kafkacompat:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, binary string, apache bool, servers, judges, only string, limit time.Duration) error {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	if judges, err = filepath.Abs(judges); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "kafkacompat-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if servers == "" {
		address, kill, err := start(ctx, binary, apache, judges, dir)
		if err != nil {
			return err
		}
		defer kill()
		servers = address
	}
	b, err := dial(servers)
	if err != nil {
		return err
	}
	defer b.close()
	from, err := source(ctx)
	if err != nil {
		return err
	}
	if err := compile(ctx, from, "javac", "-d", dir, "-cp", filepath.Join(judges, "java", "*"), "Client.java", "Count.java", "History.java"); err != nil {
		return err
	}
	clients, err := prepare(ctx, from, judges, dir)
	if err != nil {
		return err
	}
	m := &matrix{
		site: &site{broker: b, source: from, judges: judges, built: dir, dir: dir}, only: pattern, limit: limit, complaints: os.Stderr,
		clients: clients, features: features(), frameworks: frameworks(),
	}
	m.run(ctx)
	m.print(os.Stdout)
	return errors.Join(ctx.Err(), m.verdict())
}

// start starts the broker under test and returns its address.
func start(ctx context.Context, binary string, apache bool, judges, dir string) (address string, kill func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if apache {
		b, err := apachekafka.Start(ctx, apachekafka.Options{Jars: filepath.Join(judges, "java"), Dir: filepath.Join(dir, "apache")})
		if err != nil {
			return "", nil, err
		}
		return b.Address, b.Kill, nil
	}
	s, err := process.Start(ctx, process.Options{Binary: binary, Data: filepath.Join(dir, "kalam")})
	if err != nil {
		return "", nil, err
	}
	return s.Kafka, s.Kill, nil
}
