package catalog

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// CaptureMarker returns the mutation at which replicas take the capture with the given ID. It
// changes nothing.
func (c *Catalog) CaptureMarker(group log.GroupID, id string) (mutation.Mutation, error) {
	m, err := c.TableByID(SystemCluster).KeyMutation(mutation.Check, []datum.Value{datum.TextOf("capture/" + id)})
	m.Partition.ID, m.Miss = log.PartitionID(group-1), mutation.Skip
	return m, err
}

// Digest summarizes one entry of the state, such as a row, an index entry or an end offset.
type Digest struct {
	Partition storage.PartitionName
	Key       string
	Sum       uint64 // hash of the value; for an end offset, the offset itself
}

// IsOffset reports whether Sum is an end offset.
func (d Digest) IsOffset() bool { return d.Partition == statekey.Meta && d.Key[0] == statekey.MetaEnd }

// Describe returns the name of the table that d belongs to, or "" if there is none, and a
// description of the entry.
func (d Digest) Describe(c *Catalog) (table, entry string) {
	var id log.TableID
	var number, index uint32
	scans := func(format string, into ...any) bool {
		_, err := fmt.Sscanf(string(d.Partition), format, into...)
		return err == nil
	}
	key := []byte(d.Key)
	switch {
	case scans("t/%d/%d", &id, &number):
		entry = fmt.Sprintf("row (%x)", key)
		if t := c.TableByID(id); t != nil {
			entry = "row " + row.FormatKey(t.Schema(), key)
		}
	case scans("x/%d/%d/%d", &id, &index, &number):
		entry = fmt.Sprintf("entry %.40x of index %d", key, index)
	case scans("u/%d/%d", &id, &index):
		entry = fmt.Sprintf("entry %.40x of constraint %d", key, index)
	case scans("k/%d", &id):
		entry = fmt.Sprintf("state of Kafka producers %.40x", key)
	case d.IsOffset() && len(key) == len(statekey.End(log.Partition{})):
		id = log.TableID(binary.BigEndian.Uint32(key[1:]))
		entry = fmt.Sprintf("end offset of partition %d", binary.BigEndian.Uint16(key[5:]))
	case d.Partition == statekey.Meta && key[0] == statekey.MetaReply:
		return "", fmt.Sprintf("reply to idempotency key %.80q", key[1:])
	default:
		return "", fmt.Sprintf("entry %.40x of %s", key, d.Partition)
	}
	if t := c.TableByID(id); t != nil {
		return t.QualifiedName(), entry
	}
	return "table " + strconv.FormatUint(uint64(id), 10), entry
}
