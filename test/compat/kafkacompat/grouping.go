package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"
)

// groups checks that two members share a topic, and that one continues after the other leaves.
func groups(protocol string) func(context.Context, *trial) error {
	return func(ctx context.Context, t *trial) error {
		const partitions = 4
		if err := t.broker.create(ctx, t.topic, partitions); err != nil {
			return err
		}
		settings := []string{"group=" + t.topic}
		if protocol != "" {
			settings = append(settings, "protocol="+protocol)
		}
		var members [2]*running
		for i := range members {
			m, err := t.client.start(ctx, "group", t.broker.servers, t.topic, settings...)
			if err != nil {
				return err
			}
			defer m.input.Close()
			members[i] = m
		}
		rounds := 0
		write := func() error {
			rounds++
			return t.broker.write(ctx, numbered(t.topic, strconv.Itoa(rounds), partitions, partitions)...)
		}
		// Produce records until both members have read some.
		for len(members[0].read()) == 0 || len(members[1].read()) == 0 {
			if err := write(); err != nil {
				return err
			}
			select {
			case <-time.After(200 * time.Millisecond):
			case <-members[0].over:
				return fmt.Errorf("member 1 ended: %w", members[0].wait())
			case <-members[1].over:
				return fmt.Errorf("member 2 ended: %w", members[1].wait())
			case <-ctx.Done():
				return await(ctx, func() bool { return false }, members[:]...)
			}
		}
		all := func() bool { return distinct(members[:]...) == rounds*partitions }
		if err := await(ctx, all, members[:]...); err != nil {
			return err
		}
		if err := t.broker.speaks(ctx, t.topic, cmp.Or(protocol, "classic")); err != nil {
			return err
		}
		if err := members[0].end(); err != nil {
			return fmt.Errorf("member 1 leaves: %w", err)
		}
		if err := write(); err != nil {
			return err
		}
		if err := await(ctx, all, members[:]...); err != nil {
			return err
		}
		return members[1].end()
	}
}

// distinct returns the number of distinct records that the members have read.
func distinct(members ...*running) int {
	seen := map[string]bool{}
	for _, m := range members {
		for _, r := range m.read() {
			seen[r.partition+" "+r.offset] = true
		}
	}
	return len(seen)
}

// commits checks that after a member commits explicitly, another member reads only later records.
func commits(ctx context.Context, t *trial) error {
	if err := t.broker.create(ctx, t.topic, 1); err != nil {
		return err
	}
	const first, second = 20, 5
	for i, n := range []int{first, second} {
		if err := t.broker.write(ctx, numbered(t.topic, strconv.Itoa(i), n, 1)...); err != nil {
			return err
		}
		member, err := t.client.start(ctx, "group", t.broker.servers, t.topic, "group="+t.topic, "commit=explicit")
		if err != nil {
			return err
		}
		if err := await(ctx, func() bool { return len(member.read()) >= n }, member); err != nil {
			return err
		}
		if err := member.end(); err != nil {
			return err
		}
		if read := len(member.read()); read != n {
			return fmt.Errorf("member %d read %d records, and not the %d that were not committed", i+1, read, n)
		}
	}
	at, err := t.broker.committed(ctx, t.topic, t.topic)
	if err == nil && at != first+second {
		err = fmt.Errorf("the committed offset is %d and not %d", at, first+second)
	}
	return err
}
