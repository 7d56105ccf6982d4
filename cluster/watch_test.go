package cluster

import (
	"log/slog"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/log"
)

func TestMajorityWithDiskSpace(t *testing.T) {
	t.Parallel()
	c := &Cluster{o: Options{FullPeers: new(atomic.Bool), ShortPeers: new(atomic.Bool), Logger: slog.New(slog.DiscardHandler)}}
	kinds := map[rune]State{'o': {}, 's': {Short: true}, 'f': {Short: true, DiskFull: true}}
	for _, want := range []struct {
		voters      string // keys of kinds, or - for a node that is down
		short, full bool
	}{
		{"oss", true, false},
		{"oos", false, false},
		{"os-", true, false},
		{"o--", false, false},
		{"off", true, true},
		{"osf", true, false},
		{"ooss", true, false},
		{"oooss", false, false},
	} {
		states := map[log.NodeID]State{}
		for i, kind := range want.voters {
			if st, up := kinds[kind]; up {
				states[log.NodeID(i+1)] = st
			}
		}
		c.noteFull(make([]Node, len(want.voters)), states)
		if short, full := c.o.ShortPeers.Load(), c.o.FullPeers.Load(); short != want.short || full != want.full {
			t.Errorf("short is %t and full is %t, want %+v", short, full, want)
		}
	}
}
