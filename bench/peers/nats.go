package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// jetStream is NATS with a stream on disk that is synced for each message.
type jetStream struct {
	server  *child
	address string
	conns   []*nats.Conn // one for each worker
	streams []jetstream.JetStream
}

func startJetStream(ctx context.Context, program, dir, syncInterval string, workers int) (*jetStream, error) {
	port, err := freePort(ctx)
	if err != nil {
		return nil, err
	}
	j := &jetStream{address: fmt.Sprintf("127.0.0.1:%d", port)}
	settings := filepath.Join(dir, "nats.conf")
	text := fmt.Sprintf("listen: %q\nping_interval: \"1h\"\njetstream { store_dir: %q, sync_interval: %q }\n", j.address, filepath.Join(dir, "nats"), syncInterval)
	if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
		return nil, err
	}
	log := new(bytes.Buffer)
	if j.server, err = start(log, nil, program, "-c", settings); err != nil {
		return nil, err
	}
	for range workers {
		err := until(ctx, "connect to NATS", func(context.Context) error {
			conn, err := nats.Connect("nats://" + j.address)
			if err != nil {
				return err
			}
			stream, err := jetstream.New(conn)
			j.conns, j.streams = append(j.conns, conn), append(j.streams, stream)
			return err
		})
		if err != nil {
			j.stop()
			return nil, fmt.Errorf("%w\n%s", err, log)
		}
	}
	return j, nil
}

func (*jetStream) name() string { return "NATS JetStream" }

func (*jetStream) syncs() string {
	return "each message, before its acknowledgement (sync_interval: always)"
}

func (j *jetStream) stop() { j.server.end(syscall.SIGTERM) }

func (j *jetStream) create(ctx context.Context, table string, _ *variant) error {
	_, err := j.streams[0].CreateStream(ctx, jetstream.StreamConfig{Name: table, Subjects: []string{table}, Storage: jetstream.FileStorage})
	return err
}

func (j *jetStream) insert(ctx context.Context, worker int, table string, v *variant, row []any) error {
	_, err := j.streams[worker].Publish(ctx, table, v.appendJSON(nil, row))
	return err
}

func (j *jetStream) subscribe(ctx context.Context, table string, got func([]byte)) error {
	consumer, err := j.streams[0].OrderedConsumer(ctx, table, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return err
	}
	reading, err := consumer.Consume(func(m jetstream.Msg) { got(m.Data()) })
	if err == nil {
		context.AfterFunc(ctx, reading.Stop)
	}
	return err
}

// core is the same server without a stream: it keeps nothing.
type core struct{ stream *jetStream }

func (core) name() string { return "NATS core" }

func (core) syncs() string { return "nothing: it keeps no messages" }

func (core) stop() {} // it is another's server

func (core) create(context.Context, string, *variant) error { return nil }

func (c core) tell(_ context.Context, worker int, table string, v *variant, row []any) error {
	if err := c.stream.conns[worker].Publish(table, v.appendJSON(nil, row)); err != nil {
		return err
	}
	return c.stream.conns[worker].Flush()
}

func (c core) listen(ctx context.Context, table string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.stream.address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err := io.WriteString(conn, "CONNECT {\"verbose\":false}\r\nSUB "+table+" 1\r\nPING\r\n"); err != nil {
		return nil, err
	}
	in := bufio.NewReader(conn)
	for line := ""; line != "PONG\r\n"; {
		if line, err = in.ReadString('\n'); err != nil {
			return nil, err
		}
	}
	return conn, nil
}
