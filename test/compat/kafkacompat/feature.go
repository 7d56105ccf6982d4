package main

import (
	"context"
)

// trial is the test of one feature with one client. It uses names that are unique to it.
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
	name string // matched by -only
	what string // human-readable description
	try  func(ctx context.Context, t *trial) error
}

func features() []feature {
	return []feature{
		{"defaults", "produce, then consume in a group, with default settings", defaults},
		{"create", "automatic topic creation by the first record", createByWriting},
		{"gzip", "produce with gzip", produceCodec("gzip", 1)},
		{"snappy", "produce with snappy", produceCodec("snappy", 2)},
		{"lz4", "produce with lz4", produceCodec("lz4", 3)},
		{"zstd", "produce with zstd", produceCodec("zstd", 4)},
		{"acks-0", "`acks=0`", produceWith("acks=0")},
		{"acks-1", "`acks=1`", produceWith("acks=1")},
		{"acks-all", "`acks=all`", produceWith("acks=all")},
		{"idempotent", "idempotent producer", idempotent},
		{"consume", "consume keys, values, headers, timestamps and nulls unchanged", consume},
		{"lookup", "look up an offset by timestamp", lookup},
		{"groups", "group members share and take over partitions", groups("")},
		{"groups-848", "the same with KIP-848", groups("consumer")},
		{"commits", "commit an offset and resume from it", commits},
		{"admin", "create, add partitions to, configure and delete a topic", administer},
		{"transactions", "transactions: commit and abort", transactions},
	}
}
