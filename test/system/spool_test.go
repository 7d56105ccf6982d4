package system

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
)

// largeValue is the value of the n-th record of a topic with one large record in each batch.
func largeValue(n int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%9d ", n), 20_000) }

func (k *killRig) produceLarge(from, to int) {
	k.t.Helper()
	c := k.kafkaClient(kgo.DefaultProduceTopic("large"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(250_000))
	var records []*kgo.Record
	for n := from; n < to; n++ {
		records = append(records, kgo.SliceRecord(largeValue(n)))
	}
	if err := c.ProduceSync(k.t.Context(), records...).FirstErr(); err != nil {
		k.t.Fatal(err)
	}
}

// hasLarge reads the topic as a consumer and as a table.
func (k *killRig) hasLarge(count int) {
	k.t.Helper()
	for n, got := range k.consumed("large", count) {
		if n >= count || got != "="+string(largeValue(n)) {
			k.t.Fatalf("record %d of %d begins with %.11s", n, count, got)
		}
	}
	shows(k.t, k.server, map[string]string{`SELECT count(*) FROM kafka.large`: fmt.Sprintf("[[%d]]", count)})
}

func (k *killRig) spools() []os.DirEntry {
	k.t.Helper()
	all, err := os.ReadDir(filepath.Join(k.options.Data, "spools"))
	if err != nil {
		k.t.Fatal(err)
	}
	return all
}

// A standalone node writes large batches only once. After a kill it has each record exactly once,
// and a dropped topic leaves no files.
func TestKillWithSpools(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.start()
	k.produceLarge(0, 60)
	k.server.Kill()
	if len(k.spools()) == 0 {
		t.Fatal("no batch is in a spool")
	}
	k.start()
	k.produceLarge(60, 120)
	k.hasLarge(120)
	k.halt()
	k.verify()
	k.start()
	k.sql(`DROP TABLE kafka.large`)
	k.eventually("the spools are removed", func() bool { return len(k.spools()) == 0 })
}

// A later release can read the stubs in a Raft log and their spools.
func TestUpgradeFromSpooledBatches(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "spooled-batches")
	if len(k.spools()) == 0 {
		t.Fatal("no batch is in a spool")
	}
	k.start()
	k.hasLarge(10)
	k.halt()
	k.verify()
}
