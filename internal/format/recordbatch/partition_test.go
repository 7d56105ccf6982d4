package recordbatch

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Keys lie where a producer with default settings puts them.
func TestPartition(t *testing.T) {
	t.Parallel()
	theirs := kgo.StickyKeyPartitioner(nil).ForTopic("t")
	for _, n := range []int{1, 3, 16} {
		for length := range 40 {
			key := []byte(strings.Repeat("\xe9k", length)[:length])
			if got, want := Partition(key, n), theirs.Partition(&kgo.Record{Key: key}, n); int(got) != want {
				t.Errorf("%q of %d: %d, want %d", key, n, got, want)
			}
		}
	}
}
