package load

import (
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/test/chaos/history"
)

const (
	// createInventory has more rows than the nodes' limits.transaction_spill_rows.
	createInventory = `CREATE TABLE IF NOT EXISTS inventory (id INT PRIMARY KEY, units INT) WITH (partitions = 2);
		CREATE TABLE IF NOT EXISTS deliveries (name TEXT PRIMARY KEY) WITH (partitions = 1);
		INSERT INTO inventory SELECT range, 0 FROM range(300) ON CONFLICT DO NOTHING`

	partialDelivery = `SELECT 'large transactions are whole' FROM inventory WHERE units <> (SELECT count(*) FROM deliveries)`
)

// deliver changes all rows of the inventory in a transaction of several log entries.
func (w *writer) deliver(ctx context.Context) {
	op := &history.Op{Kind: history.Deliver, Value: fmt.Sprintf("%s-%d", w.name, w.seq)}
	var began time.Time
	w.transact(ctx, op, func(run func(string, ...any) string) {
		run("UPDATE inventory SET units = units + 1")
		run("INSERT INTO deliveries (name) VALUES ($1)", op.Value)
		began = time.Now()
		select {
		case w.load.largeCommits <- w.load.largeCommitTime:
		default:
		}
	})
	if op.Outcome == history.OK {
		w.load.largeCommitTime = time.Since(began)
	}
}

// AwaitLargeCommit waits until about a fraction of the next large transaction's commit has passed. It
// returns false if none begins within a few seconds.
func (l *Load) AwaitLargeCommit(ctx context.Context, fraction float64) bool {
	select {
	case took := <-l.largeCommits:
		pause(ctx, time.Duration(fraction*float64(took)))
		return true
	case <-time.After(4 * callTime):
	case <-ctx.Done():
	}
	return false
}
