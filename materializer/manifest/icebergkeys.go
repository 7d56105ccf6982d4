package manifest

import (
	"fmt"
	"regexp"
	"strconv"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// IcebergFolder returns the location of a table with the option iceberg, below the prefix of its storage.
func (p Place) IcebergFolder(t log.TableID) string { return fmt.Sprintf("%s/iceberg/%d", p, t) }

// VersionHint is the file below IcebergFolder that has the ID of the current snapshot. The names of all
// other files begin with the ID of their snapshot, after an optional v.
const VersionHint = "metadata/version-hint.text"

var icebergKey = regexp.MustCompile(`^[^/]+/iceberg/(\d{1,10})/(?:` + regexp.QuoteMeta(VersionHint) + `|metadata/v?(\d{1,18})[-.][^/]+)$`)

// ParseIcebergKey returns the table and the snapshot of an object in an IcebergFolder. The snapshot of
// VersionHint is 0. The table of any other object is 0.
func ParseIcebergKey(key string) (_ log.TableID, snapshot int64) {
	parts := icebergKey.FindStringSubmatch(key)
	if parts == nil {
		return 0, 0
	}
	table, _ := strconv.ParseUint(parts[1], 10, 32)
	snapshot, _ = strconv.ParseInt(parts[2], 10, 64)
	return log.TableID(table), snapshot
}

// SnapshotID returns the ID of the snapshot of a manifest's number. It rises with every commit and every
// schema version, and is the same on all nodes.
func SnapshotID(t *catalog.Table, number int64) int64 { return number + int64(t.Schema().Version) }
