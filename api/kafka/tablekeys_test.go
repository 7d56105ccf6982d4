package kafka

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

func TestRecordsThatViolateKeys(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	table := k.createTable("a", "t", 1, 1, column("id", datum.BigInt), column("up", datum.BigInt))
	a, parts := ddl.Alter(table), []catalog.KeyPart{{Column: table.Schema().Columns[1].ID}}
	a.PutKey(catalog.Key{Name: "one", Parts: parts})
	a.PutKey(catalog.Key{Name: "up", Parts: parts, References: &catalog.Reference{Order: []int{0}}})
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(t))
	values := []string{`{"id":1,"up":4}`, `{"id":2,"up":9}`, `{"id":3,"up":4}`, `{"id":4}`}
	for _, bad := range values[1:3] {
		if r := k.dial().produce("a.t", 0, rowBatch(7, 0, values[0], bad, values[3])); r.ErrorCode != errcode.InvalidRecord {
			t.Errorf("%s: %+v", bad, r)
		}
	}
	a.Options().DeadLetters = true
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(t))
	c := k.client(kgo.TransactionalID("id"))
	err := c.BeginTransaction()
	for _, v := range values { // the parent is in a later batch than its child
		err = errors.Join(err, c.ProduceSync(t.Context(), &kgo.Record{Topic: "a.t", Value: []byte(v)}).FirstErr())
	}
	err = errors.Join(err, c.EndTransaction(t.Context(), kgo.TryCommit))
	if r := k.dial().produce("a.t", 0, rowBatch(7, 0, values...)); err != nil || r.ErrorCode != errcode.None {
		t.Fatalf("%v, %+v", err, r)
	}
	letters := k.server.topics.Current().ByName("a.t.dead_letters").Table
	if rows, bad := k.log.End(log.Partition{Table: table.ID}), k.log.End(letters.BatchPartition(0)); rows != 4 || bad != 4 {
		t.Errorf("%d changes and %d dead letters, want 4 of each", rows, bad)
	}
}

// A producer that moves a child and then deletes its old parent may send the two in either order.
func TestReorderedCascadeIsSetAside(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	table := k.createTable("a", "t", 1, 1, column("id", datum.BigInt), column("up", datum.BigInt))
	a, parts := ddl.Alter(table), []catalog.KeyPart{{Column: table.Schema().Columns[1].ID}}
	a.PutKey(catalog.Key{Name: "up", Parts: parts, References: &catalog.Reference{Order: []int{0}, OnDelete: catalog.Cascade}})
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(t))
	k.dial().produce("a.t", 0, rowBatch(7, 0, `{"id":1}`, `{"id":2,"up":1}`, `{"id":3,"up":2}`))
	move, remove := []string{`{"id":2}`}, []string{"1"}
	k.commitBatches("a.t", remove, move)
	if changes, aside := k.changeCount(table), k.deadLetters(table); changes != 4 || !slices.Equal(aside, remove) {
		t.Errorf("reordered: %d changes, want 4; dead letters %q", changes, aside)
	}
	k.commitBatches("a.t", move, remove)
	if changes := k.changeCount(table); changes != 6 {
		t.Errorf("ordered: %d changes, want 6", changes)
	}
}
