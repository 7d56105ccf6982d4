package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// produced runs the client's produce task on a new topic and returns the topic's records.
func produced(ctx context.Context, t *trial, settings ...string) ([]*kgo.Record, error) {
	if err := t.broker.create(ctx, t.topic, 1); err != nil {
		return nil, err
	}
	if _, err := t.do(ctx, "produce", settings...); err != nil {
		return nil, err
	}
	return written(ctx, t)
}

// written returns the topic's records, which must be those of the produce task, each exactly once.
func written(ctx context.Context, t *trial) ([]*kgo.Record, error) {
	all, err := t.broker.read(ctx, t.topic, records)
	if err != nil {
		return nil, err
	}
	want := expected()
	for _, r := range all {
		if value, ok := want[string(r.Key)]; !ok || string(r.Value) != value || len(r.Headers) != 1 || r.Headers[0].Key != "n" {
			return nil, fmt.Errorf("the topic has the record %+v", printed(r))
		}
		delete(want, string(r.Key))
	}
	return all, nil
}

func produceWith(settings ...string) func(context.Context, *trial) error {
	return func(ctx context.Context, t *trial) error {
		_, err := produced(ctx, t, settings...)
		return err
	}
}

// produceCodec also checks the codec, because some clients send uncompressed records if a broker
// does not advertise the support that they expect.
func produceCodec(name string, code uint8) func(context.Context, *trial) error {
	return func(ctx context.Context, t *trial) error {
		all, err := produced(ctx, t, "codec="+name)
		if err == nil && all[0].Attrs.CompressionType() != code {
			err = fmt.Errorf("the records are stored with codec %d and not with %d", all[0].Attrs.CompressionType(), code)
		}
		return err
	}
}

func idempotent(ctx context.Context, t *trial) error {
	all, err := produced(ctx, t, "idempotent=true")
	if err == nil && all[0].ProducerID < 0 {
		err = fmt.Errorf("the records have no producer id")
	}
	return err
}

func createByWriting(ctx context.Context, t *trial) error {
	if _, err := t.do(ctx, "produce", "create=true"); err != nil {
		return err
	}
	_, err := written(ctx, t)
	return err
}

func defaults(ctx context.Context, t *trial) error {
	if _, err := produced(ctx, t); err != nil {
		return err
	}
	member, err := t.client.start(ctx, "group", t.broker.servers, t.topic, "group="+t.topic)
	if err != nil {
		return err
	}
	if err := await(ctx, func() bool { return len(member.read()) >= records }, member); err != nil {
		return err
	}
	return member.end()
}

// await waits for a condition that depends on the members' output.
func await(ctx context.Context, holds func() bool, members ...*running) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-members[0].news:
		case <-tick.C:
		case <-ctx.Done():
			err := fmt.Errorf("what members read in time is not enough")
			for i, m := range members {
				err = fmt.Errorf("%w\nmember %d read %d records, ended with %w", err, i+1, len(m.read()), m.wait())
			}
			return err
		}
	}
	return nil
}
