package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/fixture"
)

// A retry succeeds and is not written again, even if the table no longer accepts its rows.
func TestKafkaRetryAfterAlterTable(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE SCHEMA app; CREATE TABLE app.strict (id INT, v INT) WITH (type = 'stream', partitions = 1);
		CREATE TABLE app.lenient (id INT, v INT) WITH (type = 'stream', partitions = 1, dead_letters = true)`)
	const produce = `Produce v9 Topic=app.%s Records={ProducerID=7 FirstSequence=%d Values="{\"id\":1,\"v\":1}"} -> %s`
	for table, change := range map[string]string{"strict": "RENAME COLUMN v TO w", "lenient": "DROP COLUMN v"} {
		s.script(produce, table, 0, "BaseOffset=0")
		s.sql(`ALTER TABLE app.` + table + ` ` + change)
		// With dead letters the offsets of a batch with invalid records are not known.
		s.script(produce, table, 0, map[string]string{"strict": "BaseOffset=0", "lenient": "BaseOffset=-1"}[table])
		s.want(s.statement(`SELECT count(*) FROM app.`+table), "[[1]]")
	}
	s.script(produce, "strict", 1, "Error=INVALID_RECORD")
	s.script(produce, "lenient", 1, "BaseOffset=-1")
	s.want(s.statement(`SELECT count(*) FROM kafka."app.lenient.dead_letters"`), "[[1]]")
}

// Transaction n writes rows with the value n, which their keys spread over the partitions of
// app.parts. Odd transactions are aborted.
const (
	partsPerTransaction = 4
	lastTransaction     = 20
)

func TestKafkaTransactionsAreWholeInLiveQueriesAndFiles(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(`CREATE SCHEMA app; CREATE TABLE app.parts (id BIGINT PRIMARY KEY, n BIGINT) WITH (partitions = 4)`)
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Patience)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	client, err := link.New(s.url)
	if err != nil {
		t.Fatal(err)
	}
	const all = (lastTransaction/2 + 1) * partsPerTransaction
	ready := make(chan struct{}, 2)
	running.Go(func() { followRowsOfTransactions(t, client.Subscribe(ctx, `SELECT n FROM app.parts`), ready, all) })
	running.Go(func() {
		followCountOfTransactions(t, client.Subscribe(ctx, `SELECT count(*) AS n FROM app.parts`), ready, all)
	})
	s.until("both live queries are ready", func() bool { return len(ready) == 2 || t.Failed() })

	flushing := make(chan struct{}) // each commit runs at the same time as a flush
	running.Go(func() {
		if err := writeTransactions(ctx, s.kafka, flushing); err != nil {
			t.Error(err)
		}
	})
	s.until("the files have all rows", func() bool {
		select {
		case flushing <- struct{}{}:
		default:
		}
		s.sql(`FLUSH TABLE app.parts`)
		return s.flushedParts(c.Server.Data) == all || t.Failed()
	})
	if !t.Failed() {
		running.Wait()
	}
}

func writeTransactions(ctx context.Context, broker string, flushing <-chan struct{}) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.TransactionalID("parts"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	for n := 0; n <= lastTransaction && err == nil; n++ {
		err = client.BeginTransaction()
		for p := range int32(partsPerTransaction) {
			r := &kgo.Record{Topic: "app.parts", Partition: p, Value: fmt.Appendf(nil, `{"id":%d,"n":%d}`, n*partsPerTransaction+int(p), n)}
			err = errors.Join(err, client.ProduceSync(ctx, r).FirstErr())
		}
		select {
		case <-flushing:
		case <-ctx.Done():
		}
		err = errors.Join(err, client.EndTransaction(ctx, n%2 == 0))
	}
	return err
}

// flushedParts reads the Parquet files of app.parts, checks them, and returns their number of rows.
func (s *served) flushedParts(data string) (rows int) {
	s.t.Helper()
	type row struct {
		N int64 `parquet:"n,optional"`
	}
	parts := map[int64]int{}
	paths := s.cell(`SELECT coalesce(string_agg(path, ' '), '') FROM system.data_files JOIN system.tables ON table_id = id WHERE name = 'parts'`)
	for path := range strings.FieldsSeq(paths) {
		found, err := parquet.ReadFile[row](filepath.Join(data, path))
		if err != nil {
			s.t.Fatal(err)
		}
		for _, r := range found {
			parts[r.N]++
		}
		rows += len(found)
	}
	maps.DeleteFunc(parts, func(n int64, count int) bool { return n%2 == 0 && count == partsPerTransaction })
	if len(parts) > 0 {
		s.t.Errorf("the files have rows of incomplete or aborted transactions: %v", parts)
	}
	return rows
}

// followRowsOfTransactions checks that the rows of a transaction arrive together, with the positions
// 1:9.1, 1:9.2, 1:9.3 and 1:9.0.
func followRowsOfTransactions(t *testing.T, live *link.Subscription, ready chan<- struct{}, all int) {
	rows, entry := 0, ""
	for e, err := range live.Messages() {
		if err != nil {
			t.Errorf("after %d rows: %v", rows, err)
			return
		}
		if e.Event == "ready" {
			ready <- struct{}{}
		}
		if e.Event != "insert" {
			continue
		}
		if rows%partsPerTransaction == 0 {
			entry, _, _ = strings.Cut(e.Position, ".")
		}
		row := fmt.Sprintf(`"row":{"n":%d}`, rows/partsPerTransaction*2)
		rows++
		position := entry + "." + strconv.Itoa(rows%partsPerTransaction) + "."
		if !strings.Contains(string(e.Data), row) || !strings.HasPrefix(e.Position, position) {
			t.Errorf("got %s at %s, want %s at %s", e.Data, e.Position, row, position)
		}
		if rows == all {
			return
		}
	}
}

// followCountOfTransactions checks that a result only ever counts whole transactions.
func followCountOfTransactions(t *testing.T, live *link.Subscription, ready chan<- struct{}, all int) {
	for e, err := range live.Messages() {
		if err != nil {
			t.Error(err)
			return
		}
		if e.Event == "ready" {
			ready <- struct{}{}
		}
		_, after, changed := strings.Cut(string(e.Data), `"new":`)
		if !changed {
			continue
		}
		var count int
		if _, err := fmt.Sscanf(after, `{"n":%d}`, &count); err != nil || count%partsPerTransaction != 0 {
			t.Errorf("the result counts a part of a transaction: %s", e.Data)
		}
		if count >= all {
			return
		}
	}
}
