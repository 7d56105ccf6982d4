package pebble

import "kalamlog.dev/kalam/materializer/storage"

// A stored key consists of the partition's name, a zero byte and the key. Names have no zero bytes,
// so the keys of different partitions do not mix. Stored keys that begin with a zero byte belong to
// the backend itself.
const (
	registryPrefix = 0x00
	registryTag    = 'p' // one key per partition
	paddingTag     = 'a' // never set; see eraseManifests
	generationTag  = 'g' // number of Syncs
)

func registryKey(p storage.PartitionName) []byte {
	return append([]byte{registryPrefix, registryTag}, p...)
}

func generationKey() []byte { return []byte{registryPrefix, generationTag} }

func appendKey(dst []byte, p storage.PartitionName, key []byte) []byte {
	dst = append(dst, p...)
	dst = append(dst, 0)
	return append(dst, key...)
}

// bounds returns the stored keys that limit the range r of partition p.
func bounds(p storage.PartitionName, r storage.Range) (lower, upper []byte) {
	lower = appendKey(nil, p, r.Start)
	if r.End != nil {
		return lower, appendKey(nil, p, r.End)
	}
	return lower, append([]byte(p), 1)
}
