package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// tree creates a.t (id PRIMARY KEY, up REFERENCES a.t, code UNIQUE).
func (k *stack) tree() *catalog.Table {
	k.t.Helper()
	table := k.createTable("a", "t", 1, 1, column("id", datum.BigInt), column("up", datum.BigInt), column("code", datum.BigInt))
	a, columns := ddl.Alter(table), table.Schema().Columns
	a.PutKey(catalog.Key{Name: "code", Parts: []catalog.KeyPart{{Column: columns[2].ID}}})
	a.PutKey(catalog.Key{Name: "up", Parts: []catalog.KeyPart{{Column: columns[1].ID}}, References: &catalog.Reference{Order: []int{0}}})
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(k.t))
	return k.state.Catalog().TableByID(table.ID)
}

// commitBatches commits a transaction on a topic. A value that is not a JSON object is the key of a
// tombstone.
func (k *stack) commitBatches(topic string, batches ...[]string) {
	k.t.Helper()
	c := k.client(kgo.TransactionalID("id"), kgo.DefaultProduceTopic(topic), kgo.RequestTimeoutOverhead(2*time.Minute))
	err := c.BeginTransaction()
	for _, values := range batches {
		records := make([]*kgo.Record, len(values))
		for i, v := range values {
			if records[i] = kgo.StringRecord(v); v[0] != '{' {
				records[i] = &kgo.Record{Key: []byte(v)}
			}
		}
		err = errors.Join(err, c.ProduceSync(k.t.Context(), records...).FirstErr())
	}
	if err = errors.Join(err, c.EndTransaction(k.t.Context(), kgo.TryCommit)); err != nil {
		k.t.Fatal(err)
	}
}

// deadLetters returns the keys and values of all dead letters of a table, sorted.
func (k *stack) deadLetters(t *catalog.Table) (all []string) {
	k.t.Helper()
	if topic := k.state.Catalog().Topics().TopicNamed(t.DeadLetterTopic()); topic != nil {
		for _, letter := range k.consumed(topic.Name, int(k.log.End(topic.BatchPartition(0)))) {
			all = append(all, strings.TrimSpace(letter))
		}
	}
	return all
}

func (k *stack) changeCount(t *catalog.Table) int { return int(k.log.End(log.Partition{Table: t.ID})) }

func TestCommitSetsAsideOnlyInvalidRecords(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		records []string // each in its own batch
		aside   []int
	}{
		"duplicate":            {[]string{`{"id":3}`, `{"id":4,"code":1}`, `{"id":5}`}, []int{1}},
		"duplicate within":     {[]string{`{"id":3,"code":5}`, `{"id":4,"code":5}`}, []int{1}},
		"freed value":          {[]string{`{"id":1}`, `{"id":4,"code":1}`}, nil},
		"missing parent":       {[]string{`{"id":3,"up":9}`, `{"id":4,"up":1}`, `{"id":5,"up":9}`}, []int{0, 2}},
		"later parent":         {[]string{`{"id":3,"up":4}`, `{"id":5,"up":9}`, `{"id":4}`}, []int{1}},
		"cycle":                {[]string{`{"id":3,"up":4}`, `{"id":4,"up":3}`, `{"id":5,"up":9}`}, []int{2}},
		"invalid parent":       {[]string{`{"id":5,"up":4}`, `{"id":4,"up":3}`, `{"id":3,"code":1}`, `{"id":6}`}, []int{0, 1, 2}},
		"invalid holder":       {[]string{`{"id":3,"up":9,"code":5}`, `{"id":4,"code":5}`}, []int{0}},
		"invalid update":       {[]string{`{"id":3,"up":1}`, `{"id":3,"up":9}`}, []int{1}},
		"referenced tombstone": {[]string{`1`, `{"id":3}`}, []int{0}},
		"child deleted later":  {[]string{`1`, `2`}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := startStack(t, nil)
			table := k.tree()
			k.commitBatches("a.t", []string{`{"id":1,"code":1}`, `{"id":2,"up":1}`})
			k.commitBatches("a.t", slices.Collect(slices.Chunk(c.records, 1))...)
			var want []string
			for _, i := range c.aside {
				want = append(want, c.records[i])
			}
			slices.Sort(want)
			if got := k.deadLetters(table); !slices.Equal(got, want) {
				t.Errorf("the dead letters are %q, want %q", got, want)
			}
			if got, want := k.changeCount(table), 2+len(c.records)-len(c.aside); got != want {
				t.Errorf("%d changes, want %d", got, want)
			}
		})
	}
}

// countedPreviews counts the passes of commits, and the checks of staged batches.
type countedPreviews struct {
	Materializer
	count *atomic.Int64
}

func (c countedPreviews) NewPreview(now int64) *materializer.Preview {
	c.count.Add(1)
	return c.Materializer.NewPreview(now)
}

func TestCommitWithManyInvalidRecordsTakesFewPasses(t *testing.T) {
	t.Parallel()
	const records = 400
	for name, invalid := range map[string]func(id int) string{
		"duplicates":      func(id int) string { return fmt.Sprintf(`{"id":%d,"code":1}`, id) },
		"missing parents": func(id int) string { return fmt.Sprintf(`{"id":%d,"up":%d}`, id, -id) },
		"one row":         func(int) string { return `{"id":0,"up":-1}` },
		"chain":           func(id int) string { return fmt.Sprintf(`{"id":%d,"up":%d}`, id, id-1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var previews atomic.Int64
			k := startStack(t, func(o *Options) { o.Materializer = countedPreviews{o.Materializer, &previews} })
			table, values := k.tree(), []string{`{"id":1,"code":1}`}
			for id := 10; id < 10+records; id++ {
				values = append(values, invalid(id), fmt.Sprintf(`{"id":%d,"up":1}`, id+2*records))
			}
			k.commitBatches("a.t", values)
			if rows, aside := k.changeCount(table), len(k.deadLetters(table)); rows != 1+records || aside != records {
				t.Errorf("%d rows and %d dead letters", rows, aside)
			}
			if n := previews.Load(); n > records/10 {
				t.Errorf("%d evaluations", n)
			}
		})
	}
}

// overtaking calls first before it writes the first commit of rows.
type overtaking struct {
	writer *materializer.Writer
	first  *atomic.Pointer[func()]
}

func (o overtaking) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	if b.Commits && b.Mutations[0].Op == mutation.Publish {
		if f := o.first.Swap(nil); f != nil {
			(*f)()
		}
	}
	return o.writer.Write(ctx, b)
}

func TestWriterOvertakesACommit(t *testing.T) {
	t.Parallel()
	var first atomic.Pointer[func()]
	k := startStack(t, func(o *Options) { o.Writer = overtaking{o.Writer.(*materializer.Writer), &first} })
	table := k.tree()
	id, code := datum.IntOf(datum.BigInt, 9), datum.IntOf(datum.BigInt, 7)
	rival := must(table.RowMutation(mutation.Insert, []datum.Value{id, {}, code}))(t)
	first.Store(new(func() { k.write([]mutation.Mutation{rival}) }))
	k.commitBatches("a.t", []string{`{"id":1,"up":5}`, `{"id":2,"code":7}`, `{"id":3}`})
	if got, want := k.deadLetters(table), []string{`{"id":1,"up":5}`, `{"id":2,"code":7}`}; !slices.Equal(got, want) {
		t.Errorf("the dead letters are %q, want %q", got, want)
	}
	if got := k.changeCount(table); got != 2 {
		t.Errorf("%d changes, want 2", got)
	}
}

// A compressed batch can hold more than a log entry.
func TestDeadLettersLargerThanAnEntry(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	table := k.tree()
	c := k.client(kgo.TransactionalID("id"), kgo.DefaultProduceTopic("a.t"), kgo.ProducerBatchMaxBytes(32<<20), kgo.ManualFlushing())
	err, padding := c.BeginTransaction(), strings.Repeat(" ", 6<<20)
	for id := range 3 {
		c.Produce(t.Context(), kgo.StringRecord(fmt.Sprintf(`{"id":%d,"up":9}%s`, id, padding)), nil)
	}
	if err = errors.Join(err, c.Flush(t.Context()), c.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	if got := len(k.deadLetters(table)); got != 3 {
		t.Errorf("%d dead letters, want 3", got)
	}
}
