package produce

import (
	"testing"

	"kalamlog.dev/kalam/internal/format/recordbatch"
)

// Digests are stored.
func TestDigestIsStable(t *testing.T) {
	t.Parallel()
	var d recordsDigest
	d.add(&recordbatch.Record{Value: []byte("v"), Headers: []recordbatch.RecordHeader{{Key: "h", Value: []byte{}}}})
	if got := d.sum(); got != 0xb357cc84 {
		t.Errorf("the digest is %#x", got)
	}
}
