package main

import (
	"context"
	"encoding/json"
	"fmt"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/tidwall/gjson"
)

// natsRelay keeps the streams as subjects of one JetStream stream. Each user has an ordered consumer.
type natsRelay struct {
	*jetStream
	backend jetstream.JetStream
}

func startNATSRelay(ctx context.Context, program, dir, syncInterval string, users int) (relay, error) {
	j, err := startJetStream(ctx, program, dir, syncInterval, 1)
	if err != nil {
		return nil, err
	}
	n := natsRelay{jetStream: j}
	// With the default limit, PublishAsync fails when the server falls behind.
	if n.backend, err = jetstream.New(j.conns[0], jetstream.WithPublishAsyncMaxPending(1<<20)); err == nil {
		_, err = n.backend.CreateStream(ctx, jetstream.StreamConfig{
			Name: "tokens", Subjects: []string{"tokens.*"}, Storage: jetstream.FileStorage,
			MaxConsumers: 2 * users, // an ordered consumer is replaced after a gap
		})
	}
	if err != nil {
		n.stop()
		return nil, err
	}
	return n, nil
}

func (n natsRelay) pid() int { return n.server.cmd.Process.Pid }

func (n natsRelay) stop() {
	n.conns[0].Close()
	n.server.end(syscall.SIGKILL)
}

func (n natsRelay) follow(ctx context.Context, user int, got func(int64)) error {
	conn, err := nats.Connect("nats://" + n.address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, conn.Close)
	client, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	consumer, err := client.OrderedConsumer(ctx, "tokens", jetstream.OrderedConsumerConfig{FilterSubjects: []string{fmt.Sprint("tokens.", user)}})
	if err != nil {
		return err
	}
	reading, err := consumer.Consume(func(m jetstream.Msg) { got(gjson.GetBytes(m.Data(), "due").Int()) })
	if err == nil {
		context.AfterFunc(ctx, reading.Stop)
	}
	return err
}

func (n natsRelay) producer(_ context.Context, stream int) (func(token) error, error) {
	subject := fmt.Sprint("tokens.", stream)
	return func(t token) error {
		data, err := json.Marshal(t)
		if err == nil {
			_, err = n.backend.PublishAsync(subject, data)
		}
		return err
	}, nil
}
