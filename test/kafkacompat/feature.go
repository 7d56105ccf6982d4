package main

import (
	"context"
)

// trial is one client on one feature, with names that no other trial uses.
type trial struct {
	client client
	broker *broker
	topic  string
}

func (t *trial) do(ctx context.Context, task string, settings ...string) (*running, error) {
	return t.client.do(ctx, task, t.broker.servers, t.topic, settings...)
}

// feature is a row of the matrix.
type feature struct {
	name string // for -only
	what string // for the reader
	try  func(ctx context.Context, t *trial) error
}

func features() []feature {
	return []feature{
		{"defaults", "produce, then consume in a group, all by default", defaults},
		{"create", "first record makes the topic", createByWriting},
		{"gzip", "produce with gzip", produceCodec("gzip", 1)},
		{"snappy", "snappy", produceCodec("snappy", 2)},
		{"lz4", "lz4", produceCodec("lz4", 3)},
		{"zstd", "zstd", produceCodec("zstd", 4)},
		{"acks-0", "`acks=0`", produceWith("acks=0")},
		{"acks-1", "`acks=1`", produceWith("acks=1")},
		{"acks-all", "`acks=all`", produceWith("acks=all")},
		{"idempotent", "idempotent producer", idempotent},
		{"consume", "consume keys, values, headers, times and nulls unchanged", consume},
		{"lookup", "find an offset by time", lookup},
		{"groups", "group: members share, and take over", groups("")},
		{"groups-848", "the same, KIP-848", groups("consumer")},
		{"commits", "commit, and go on there", commits},
		{"admin", "make, widen, configure and delete a topic", administer},
		{"transactions", "transactions: commit and abort", transactions},
	}
}
