package kafka

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
)

func TestListTransactionsByPattern(t *testing.T) {
	t.Parallel()
	startStack(t, nil).mustRun(`
InitProducerID v4 TransactionalID=job-1 TransactionTimeoutMillis=60000
InitProducerID v4 TransactionalID=job-10 TransactionTimeoutMillis=60000
InitProducerID v4 TransactionalID=my-job-1 TransactionTimeoutMillis=60000
ListTransactions v2 TransactionalIDPattern="job-." -> TransactionalID=job-1
ListTransactions v2 TransactionalIDPattern="job-1|my.*" -> TransactionalID=[job-1 my-job-1]
ListTransactions v2 TransactionalIDPattern="" -> TransactionalID=[job-1 job-10 my-job-1]
ListTransactions v2 TransactionalIDPattern="a)(b" -> Error=INVALID_REGULAR_EXPRESSION`)
}

func TestListConfigResources(t *testing.T) {
	t.Parallel()
	startStack(t, nil).mustRun(`
topic plain 1
ListConfigResources v1 -> Name=[1 __consumer_offsets __transaction_state plain] Type=[4 2 2 2]
ListConfigResources v1 ResourceTypes=4 -> Name=1
ListConfigResources v1 ResourceTypes=16 -> Name=[]
ListConfigResources v0 -> Name=[]`)
}

func TestEmptyCleanupPolicy(t *testing.T) {
	t.Parallel()
	startStack(t, nil).mustRun(`
topic plain 1
IncrementalAlterConfigs v1 ResourceType=2 ResourceName=plain Name=cleanup.policy Op=3 Value=delete
DescribeConfigs v4 ResourceType=2 ResourceName=plain ConfigNames=cleanup.policy -> Value=""
Produce v9 Topic=plain Records={Values=[a b]}
DeleteRecords v2 Topic=plain Offset=1 -> LowWatermark=1
IncrementalAlterConfigs v1 ResourceType=2 ResourceName=plain Name=cleanup.policy Op=2 Value=compact
DescribeConfigs v4 ResourceType=2 ResourceName=plain ConfigNames=cleanup.policy -> Value=compact
IncrementalAlterConfigs v1 ResourceType=2 ResourceName=plain Name=cleanup.policy Value="delete," -> Error=INVALID_CONFIG`)
}

// logText collects the log of a server.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) has(part string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), part)
}

func TestMoreReplicasThanNodes(t *testing.T) {
	t.Parallel()
	var logged logText
	k := startStack(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
	k.mustRun(`
CreateTopics v7 Topic=three NumPartitions=1 ReplicationFactor=3 -> ReplicationFactor=1
CreateTopics v7 Topic=synced NumPartitions=1 ReplicationFactor=-1 Name=min.insync.replicas Value=2
CreateTopics v7 Topic=one NumPartitions=1 ReplicationFactor=1
CreateTopics v7 Topic=altered NumPartitions=1 ReplicationFactor=1
IncrementalAlterConfigs v1 ResourceType=2 ResourceName=altered Name=min.insync.replicas Value=2
Produce v9 Topic=synced Records={Values=a} -> BaseOffset=0`)
	for name, want := range map[string]bool{"three": true, "synced": true, "altered": true, "one": false} {
		if got := logged.has(`fewer copies than its client has requested" topic=` + name + " replicas=1"); got != want {
			t.Errorf("warning for %s: %t, want %t", name, got, want)
		}
	}
}
