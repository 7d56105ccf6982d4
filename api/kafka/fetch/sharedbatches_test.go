package fetch

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/log"
)

func TestSharedBatchesAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s sharedBatches
		batch := bytes.Repeat([]byte{1}, batchBytes)
		kept := func(base log.Offset) bool {
			b, ok := s.find(batchKey{base: base})
			return ok && b.next == base+1 && len(b.bytes) == batchBytes && b.bytes[0] == 1
		}
		if s.offer(batchKey{}, batch, 1); kept(0) {
			t.Error("a batch is kept that was made once")
		}
		s.offer(batchKey{}, batch, 1)
		if batch[0] = 2; !kept(0) {
			t.Error("a batch that was made twice is not kept as it was")
		}
		batch[0] = 1
		const many = 4 * generationBytes / batchBytes
		for base := range log.Offset(many) {
			s.offer(batchKey{base: base}, batch, base+1)
			s.offer(batchKey{base: base}, batch, base+1)
		}
		if n := len(s.young) + len(s.older); kept(0) || !kept(many-1) || n*batchBytes > 2*generationBytes {
			t.Errorf("%d batches are kept; the first: %t, the last: %t", n, kept(0), kept(many-1))
		}
		time.Sleep(2*generationTTL + time.Millisecond)
		if kept(many-1) || s.aging != nil {
			t.Error("a quiet server keeps batches")
		}
	})
}
