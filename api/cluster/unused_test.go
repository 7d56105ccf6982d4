package cluster

import (
	"slices"
	"testing"
	"time"
)

func TestUnusedFilesGoAfterTheirGrace(t *testing.T) {
	t.Parallel()
	var u unusedFiles
	var removed []string
	start := time.Now()
	u.add("a", start)
	u.add("pinned", start)
	u.add("a", start.Add(time.Minute))
	u.add("b", start.Add(time.Minute))
	for minutes, want := range [][]string{nil, nil, {"a"}, {"a", "b"}, {"a", "b"}} {
		now := start.Add(time.Duration(minutes)*time.Minute + time.Second)
		err := u.removeOlder(now, 2*time.Minute, map[string]struct{}{"pinned": {}}, func(path string) error {
			removed = append(removed, path)
			return nil
		})
		if err != nil || !slices.Equal(removed, want) {
			t.Errorf("after %d minutes: removed %v, want %v (%v)", minutes, removed, want, err)
		}
	}
}
