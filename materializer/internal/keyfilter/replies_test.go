package keyfilter

import (
	"fmt"
	"testing"
)

// TestReplyFilter remembers many keys, the newest 100 at a time. None of them may ever seem new, also
// not those from before the filter began. Once these are forgotten, new keys are recognized.
func TestReplyFilter(t *testing.T) {
	t.Parallel()
	const kept, start, total = 100, 1000, 5000
	key := func(number uint64) []byte { return fmt.Appendf(nil, "key %d", number) }
	f := NewReplies(start, kept)
	recognized := 0
	for next := uint64(start); next < total; next++ {
		head := next - kept
		for number := head; number < next; number++ {
			if f.IsNew(key(number), head) {
				t.Fatalf("with replies %d to %d, key %d seems new", head, next-1, number)
			}
		}
		if f.IsNew(key(next), head) {
			if next < start+kept {
				t.Fatalf("key %d is taken for new while old replies are remembered that the filter does not know", next)
			}
			recognized++
		}
		f.Add(key(next), next)
	}
	if recognized < (total-start-kept)*9/10 {
		t.Errorf("only %d new keys were recognized", recognized)
	}
	if f := NewReplies(0, kept); !f.IsNew(key(1), 0) {
		t.Error("the first key is not recognized")
	}
}
