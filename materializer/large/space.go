package large

import (
	"errors"

	"kalamlog.dev/kalam/log"
)

// DiskMargin is the space that a large transaction leaves above the level at which the disk counts as
// full. A full node rejects all writes and deletes its dropped tables.
const DiskMargin = 32 << 20

// IsDiskExhausted reports whether l rejects writes of ordinary size for lack of space. The rejection of
// one large batch does not count, nor does a reservation, because they must not cost the dropped tables.
func IsDiskExhausted(l *log.Log) bool {
	err := l.Room()
	return err != nil && !errors.Is(err, log.ErrReserved) || l.LacksSpace() && !l.HasRoom(DiskMargin/2)
}

// Reserved returns the disk space that other writes must leave for the remaining steps.
func (all Records) Reserved() (bytes int64) {
	for _, r := range all {
		bytes += r.Space - r.Space/int64(max(r.Chunks, 1))*int64(r.Chunk) + DiskMargin/2
	}
	return bytes
}
