package large

import "kalamlog.dev/kalam/log"

// DiskMargin is the space that a large transaction leaves above the level at which the disk counts as
// full. A full node rejects all writes and deletes its dropped tables.
const DiskMargin = 32 << 20

// IsDiskExhausted reports whether l rejects writes of ordinary size for lack of space. The rejection of
// one large batch does not count, because it must not cost the dropped tables.
func IsDiskExhausted(l *log.Log) bool {
	return l.Room() != nil || l.LacksSpace() && !l.HasRoom(DiskMargin/2)
}
