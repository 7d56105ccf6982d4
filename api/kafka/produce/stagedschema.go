package produce

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/rowrecord"
	"kalamlog.dev/kalam/materializer/catalog"
)

// A table can be altered between the acknowledgment of a batch and its commit. The records keep the
// meaning that they had when they were accepted.

// schemaStamp identifies a schema version of a table or of one of its predecessors. A staged batch has it
// in place of the leader epoch. It is not positive if the version is unknown.
type schemaStamp int32

const (
	versionBits = 20
	generations = 1 << 11 // the number of predecessors is stored modulo this
)

func stampOf(t *catalog.Table) schemaStamp {
	if len(t.Versions) >= 1<<versionBits {
		return 0
	}
	return schemaStamp(len(t.Predecessors)%generations<<versionBits | len(t.Versions))
}

// followMigrations makes d read the staged batch of w with the columns that its table had then.
func (w *rowWrite) followMigrations(d *rowrecord.Drafter) error {
	var batch kmsg.RecordBatch
	if err := batch.ReadFrom(w.part.Records); err != nil {
		return err
	}
	t, stamp := w.topic.Table, schemaStamp(batch.PartitionLeaderEpoch)
	if stamp <= 0 || stamp == stampOf(t) {
		return nil
	}
	kept := w.s.o.Materializer.Catalog().WithEarlier(t)
	age, version := (len(t.Predecessors)-int(stamp>>versionBits))%generations, int(stamp%(1<<versionBits))
	if age < 0 || age >= len(kept) || version > len(kept[age].Versions) {
		d.RejectAll()
		return nil
	}
	return d.Migrate(kept[age].Versions[version-1:])
}
