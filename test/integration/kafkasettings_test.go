package integration

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
)

func kafkaSettings() []setting {
	return []setting{
		{"server.kafka", `"127.0.0.1:0"`, nil},
		{"kafka.auto_create_topics", "false", func(s *served) {
			s.script(`Metadata v12 AllowAutoTopicCreation=true Topic=t -> Error=UNKNOWN_TOPIC_OR_PARTITION
Metadata v1 Topic=t -> Error=UNKNOWN_TOPIC_OR_PARTITION
DescribeConfigs v4 ResourceType=4 ConfigNames=auto.create.topics.enable -> Value=false`)
		}},
		{"kafka.default_partitions", "3", func(s *served) {
			s.script(`CreateTopics v7 Topic=u NumPartitions=-1 ReplicationFactor=-1 -> NumPartitions=3
DescribeConfigs v4 ResourceType=4 ConfigNames=num.partitions -> Value=3`)
		}},
		{"kafka.max_transaction_timeout", `"1h"`, func(s *served) {
			s.script(`InitProducerID v4 TransactionalID=hour TransactionTimeoutMillis=3600000 -> ProducerEpoch=0
InitProducerID v4 TransactionalID=longer TransactionTimeoutMillis=3600001 -> Error=INVALID_TRANSACTION_TIMEOUT
DescribeConfigs v4 ResourceType=4 ConfigNames=transaction.max.timeout.ms -> Value=3600000`)
		}},
		{"kafka.topic_ttl", `"retention"`, func(s *served) {
			s.sql(`CREATE TOPIC brief WITH (retention = '1s'); CREATE TOPIC exempt WITH (partitions = 1, retention = '1s', ttl = 'unlimited');
				INSERT INTO kafka.exempt (value) VALUES ('a'); INSERT INTO kafka.brief (value) VALUES ('a')`)
			s.sql(`FLUSH TABLE kafka.exempt`)
			s.sql(`FLUSH TABLE kafka.brief`)
			s.await(`SELECT count(*) FROM kafka.brief`, "0")
			s.script(`until ListOffsets v7 Topic=exempt Timestamp=-2 -> Offset=1
DescribeConfigs v4 ResourceType=2 ResourceName=brief ConfigNames=ttl -> Value=retention`)
			s.want(s.cell(`SELECT count(*) FROM kafka.exempt`), "1")
		}},
	}
}

func TestKafkaShowsRetentionInForce(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Retention.Age = limit.Duration(time.Hour)
	s := start(t, c)
	const (
		show  = "DescribeConfigs v4 ResourceType=2 ResourceName=%s ConfigNames=retention.%s -> Value=%d"
		alter = "IncrementalAlterConfigs v1 ResourceType=2 ResourceName=t Name=%s Value=%d"
	)
	s.script(`CreateTopics v7 Topic=t NumPartitions=1 ReplicationFactor=1
DescribeConfigs v4 ResourceType=4 ConfigNames=log.retention.ms -> Value=3600000`)
	s.script(show, "t", "ms", 3600000)
	s.script(alter, "retention.ms", 1000)
	s.sql(`ALTER TABLE kafka.t SET (retention = 'unlimited', retention_bytes = '1MiB')`)
	s.script(alter, "max.message.bytes", 5000) // keeps the retention
	s.script(show, "t", "ms", -1)
	s.script(show, "t", "bytes", 1<<20)
	s.script(alter, "retention.ms", 120000)
	s.script(show, "t", "ms", 120000)
	s.sql(`ALTER TABLE kafka.t SET (ttl = '1 minute'); CREATE TABLE u (id INT PRIMARY KEY) WITH (retention = '2 hours')`)
	s.script(show, "t", "ms", 120000) // not the ttl, which a client would write back as the retention
	s.script(show, "u", "ms", 7200000)
}

func TestAutomaticTopicHasDefaultPartitions(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Kafka.DefaultPartitions = 2
	start(t, c).script("Metadata v12 AllowAutoTopicCreation=true Topic=t -> Partition=[0 1]")
}
