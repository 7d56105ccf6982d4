package integration

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/test/fixture"
)

func TestFetchSessionReportsAReplacedTable(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	c, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.DisableClientMetrics())
	must(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Patience)
	defer cancel()
	for _, statement := range []string{`ALTER TABLE t RENAME TO former`, `BEGIN; DROP TABLE t; ALTER TABLE other RENAME TO t; COMMIT`} {
		s.sql(`DROP TABLE IF EXISTS other; CREATE TABLE t (id INT PRIMARY KEY) WITH (partitions = 1);
			CREATE TABLE other (id INT PRIMARY KEY) WITH (partitions = 1); INSERT INTO other VALUES (1)`)
		q := kmsg.NewPtrFetchRequest()
		q.SessionEpoch = 0
		q.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
		r, err := q.RequestWith(ctx, c.SeedBrokers()[0])
		must(t, err)
		q.SessionID, q.SessionEpoch, q.Topics, q.MinBytes, q.MaxWaitMillis = r.SessionID, 1, nil, 1, 3_600_000
		done := make(chan error, 1)
		go func() {
			r, err = q.RequestWith(ctx, c.SeedBrokers()[0])
			done <- err
		}()
		s.sql(statement)
		must(t, <-done)
		if len(r.Topics) != 1 || r.Topics[0].Partitions[0].ErrorCode != errcode.UnknownTopicOrPartition {
			t.Errorf("after %s: %+v, want an unknown topic", statement, r)
		}
	}
}
