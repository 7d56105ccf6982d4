package cli

import "testing"

func TestMemoryIsGivenBackOnceAfterEachLoad(t *testing.T) {
	t.Parallel()
	var d quietDetector
	for i, look := range []struct {
		allocated uint64 // MiB since the start
		due       bool
	}{{100, false}, {101, true}, {102, false}, {103, false}, {200, false}, {300, false}, {301, true}, {302, false}} {
		if got := d.becameQuiet(look.allocated << 20); got != look.due {
			t.Errorf("look %d: %v", i, got)
		}
	}
}
