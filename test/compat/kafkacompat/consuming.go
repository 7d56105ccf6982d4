package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// consume checks that the client reads every field of some records correctly.
func consume(ctx context.Context, t *trial) error {
	const partitions = 3
	if err := t.broker.create(ctx, t.topic, partitions); err != nil {
		return err
	}
	all := numbered(t.topic, "k", 30, partitions)
	began := time.Now().Add(-time.Hour)
	for i, r := range all {
		r.Timestamp = began.Add(time.Duration(i) * time.Second)
	}
	all[3].Value = nil
	all[4].Value = []byte{}
	all[5].Key = nil
	all[6].Headers = nil
	if err := t.broker.write(ctx, all...); err != nil {
		return err
	}
	r, err := t.do(ctx, "consume", fmt.Sprintf("count=%d", len(all)))
	if err != nil {
		return err
	}
	read := r.read()
	plain := func(r record) record { return r }
	if t.client.nullIsEmpty {
		plain = record.withoutNull
	}
	for i := range read {
		read[i] = plain(read[i])
	}
	for _, one := range all {
		want := plain(printed(one))
		if !slices.Contains(read, want) {
			return fmt.Errorf("%+v was written, and not read among\n%s", want, strings.Join(r.lines, "\n"))
		}
	}
	return nil
}

// lookup requests the first record at or after a timestamp that lies between two records.
func lookup(ctx context.Context, t *trial) error {
	if err := t.broker.create(ctx, t.topic, 1); err != nil {
		return err
	}
	began := time.Now().Add(-time.Hour)
	all := numbered(t.topic, "k", 10, 1)
	for i, r := range all {
		r.Timestamp = began.Add(time.Duration(i) * time.Second)
		if err := t.broker.write(ctx, r); err != nil { // one batch per record
			return err
		}
	}
	r, err := t.do(ctx, "lookup", fmt.Sprintf("time=%d", began.Add(6500*time.Millisecond).UnixMilli()))
	if err != nil {
		return err
	}
	if said := strings.Join(r.lines, "\n"); !strings.HasSuffix(said, "offset 7") {
		return fmt.Errorf("the offset at the time is 7, and not %q", said)
	}
	return nil
}

func administer(ctx context.Context, t *trial) error {
	_, err := t.do(ctx, "admin")
	return err
}

// transactions checks the client's transactional writes at the read-committed and read-uncommitted
// isolation levels, and then reads them with the client.
func transactions(ctx context.Context, t *trial) error {
	if err := t.broker.create(ctx, t.topic, 1); err != nil {
		return err
	}
	if _, err := t.do(ctx, "transact", "id="+t.topic); err != nil {
		return err
	}
	if _, err := t.broker.read(ctx, t.topic, 30); err != nil {
		return fmt.Errorf("uncommitted: %w", err)
	}
	all, err := t.broker.read(ctx, t.topic, 20, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return fmt.Errorf("committed: %w", err)
	}
	r, err := t.do(ctx, "consume", "count=20", "isolation=committed")
	if err != nil {
		return err
	}
	read := r.read()
	for _, one := range all {
		if want := printed(one); !slices.Contains(read, want) || strings.HasPrefix(want.key, `"aborted`) {
			return fmt.Errorf("%+v was committed; the client read\n%s", want, strings.Join(r.lines, "\n"))
		}
	}
	return nil
}
