package main

import "testing"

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
	}
}

func TestAutomaticTopicHasDefaultPartitions(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Kafka.DefaultPartitions = 2
	start(t, c).script("Metadata v12 AllowAutoTopicCreation=true Topic=t -> Partition=[0 1]")
}
