package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// The number and size of the rows that are written while a follower is unavailable.
const (
	lateRows  = 120       // few enough that the Raft log retains all of them
	floodRows = 720       // nearly twice what the Raft log retains; requires a full replica
	floodSize = 256 << 10 // row size in bytes
)

// flood is a table of large rows that no other client uses.
type flood struct {
	table string
	rows  int
}

// floodTable is dropped after its round is checked, so that later replicas need not include it.
const floodTable = "flood"

// flood creates a table for large rows through the leader, and returns the leader and the table.
func (s *scene) flood(ctx context.Context) (leader *cluster.Node, f *flood, err error) {
	if leader, err = s.leader(ctx); err != nil {
		return nil, nil, err
	}
	f = &flood{table: s.namespace + "." + floodTable}
	if _, err := leader.Client.SQL(ctx, "CREATE TABLE "+f.table+" (id BIGINT PRIMARY KEY, v TEXT)"); err != nil {
		return nil, nil, fmt.Errorf("make table to flood: %w", err)
	}
	return leader, f, nil
}

// write inserts n rows.
func (f *flood) write(ctx context.Context, at *cluster.Node, n int) error {
	filler := strings.Repeat("x", floodSize)
	for range n {
		if err := f.put(ctx, at, fmt.Sprintf(`{"id":%d,"v":%q}`, f.rows, filler)); err != nil {
			return fmt.Errorf("flood: %w", err)
		}
		f.rows++
	}
	return nil
}

// putTime is how long a write is retried, because the table's group may have just lost its leader.
const putTime = 30 * time.Second

func (f *flood) put(ctx context.Context, at *cluster.Node, row string) error {
	path := "/v1/tables/" + strings.Replace(f.table, ".", "/", 1) + "/rows?mode=upsert"
	for deadline := time.Now().Add(putTime); ; wait(ctx, 100*time.Millisecond) {
		err := at.Client.Call(ctx, http.MethodPost, path, "application/json", strings.NewReader(row), nil, nil)
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// writing is a function that writes rows to a flood table through the leader.
type writing func(f *flood, ctx context.Context, at *cluster.Node) error

// stayInRetention writes only as many rows as the Raft log retains.
func (f *flood) stayInRetention(ctx context.Context, at *cluster.Node) error {
	return f.write(ctx, at, lateRows)
}

// exceedRetention writes floodRows rows and waits until the leader's Raft log no longer contains
// the first of them. A follower that has missed them needs a full replica.
func (f *flood) exceedRetention(ctx context.Context, at *cluster.Node) error {
	if err := f.write(ctx, at, floodRows); err != nil {
		return err
	}
	return at.AwaitCheckpoints(ctx, 2) // the first may be in progress, and compaction follows it
}

// count returns the number of rows on a node.
func (f *flood) count(ctx context.Context, at *cluster.Node) (int, error) {
	return f.countWithin(ctx, at, 5*time.Second)
}

func (f *flood) countWithin(ctx context.Context, at *cluster.Node, limit time.Duration) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	results, err := at.Client.SQL(ctx, "SELECT count(*) FROM "+f.table)
	if err != nil {
		return 0, err
	}
	return n, json.Unmarshal(results[0].Rows[0][0], &n)
}

// visitor reads the table from one node, as newly started live queries and Kafka consumers do.
type visitor struct {
	flood *flood
	at    *cluster.Node
	kafka *kgo.Client
}

func (f *flood) visitor(at *cluster.Node) (*visitor, error) {
	// Later protocol versions identify topics by ID.
	kafka, err := kgo.NewClient(kgo.SeedBrokers(at.Kafka), kgo.MaxVersions(kversion.V2_8_0()))
	return &visitor{f, at, kafka}, err
}

// read reads the table's log from the beginning. The node may reject the requests while it has no
// log.
func (v *visitor) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	_ = v.fetch(ctx)
	query := url.Values{"sql": {"SELECT id FROM " + v.flood.table}, "from": {"0"}, "snapshot": {"false"}}
	_ = v.at.Client.Call(ctx, http.MethodGet, "/v1/subscribe?"+query.Encode(), "", nil, nil, nil)
}

func (v *visitor) fetch(ctx context.Context) error {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = v.flood.table, []kmsg.FetchRequestTopicPartition{partition}
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.Topics = 1<<20, []kmsg.FetchRequestTopic{topic}
	_, err := v.kafka.SeedBrokers()[0].Request(ctx, req)
	return err
}
