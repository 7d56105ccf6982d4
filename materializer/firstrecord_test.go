package materializer

import (
	"context"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
)

// ledgerGroup presents a ledger as the only group of a log.
type ledgerGroup struct {
	GroupProposer

	ledger *ledger
}

func (g ledgerGroup) ProposeTo(ctx context.Context, _ log.GroupID, batch []byte, _ log.ProposeOptions) (log.Receipt, error) {
	return g.ledger.Propose(ctx, batch)
}

func TestFirstRecordAndTableExcludeEachOther(t *testing.T) {
	l := newTopicLedger(t)
	w := l.m.Writer(ledgerGroup{ledger: l.ledger})
	produce := func(topic *catalog.Table) error {
		_, err := w.Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{kafkarecord.PublishBatch(topic, 0, batch(-1, -1, -1, 1, false))}})
		return err
	}
	automatic := func(name string) (*catalog.Table, []mutation.Mutation) {
		l.createTable(catalog.NewTopicTable(name, catalog.Topic{Partitions: 1, Found: true}))
		topic := l.m.Catalog().Topics().TopicNamed(name)
		drop, err := ddl.Edit(l.m.Catalog()).DropUnusedTopic(topic).Result()
		if err != nil {
			t.Fatal(err)
		}
		return topic, drop
	}

	topic, drop := automatic("written")
	if err := produce(topic); err != nil {
		t.Fatal(err)
	}
	l.refused(problem.VersionConflict, drop...)

	topic, drop = automatic("dropped")
	l.mustWrite(drop...)
	if err := produce(topic); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("a record after the drop: %v", err)
	}

	// Older releases left the empty topic beside the table.
	topic, _ = automatic(l.createTable(usersTable(1)).QualifiedName())
	if err := produce(topic); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("a record for a hidden topic: %v", err)
	}
}
