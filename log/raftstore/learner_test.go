package raftstore

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// listedLog has entries from index 1 on, and returns err after them.
type listedLog struct {
	raftio.ILogDB
	entries []raftpb.Entry
	err     error
}

func (l listedLog) IterateEntries(_ []raftpb.Entry, _, _, _, low, high, _ uint64) ([]raftpb.Entry, uint64, error) {
	if low > uint64(len(l.entries)) {
		return nil, 0, l.err
	}
	return l.entries[low-1 : high-1], 0, nil
}

func TestFirstMembers(t *testing.T) {
	t.Parallel()
	added := func(replica uint64, initial bool) raftpb.Entry {
		change := raftpb.ConfigChange{Type: raftpb.AddNode, ReplicaID: replica, Initialize: initial}
		return raftpb.Entry{Type: raftpb.ConfigChangeEntry, Cmd: raftpb.MustMarshal(&change)}
	}
	one, two, promoted := added(1, true), added(2, true), added(3, false)
	damaged := raftpb.Entry{Type: raftpb.ConfigChangeEntry, Cmd: []byte{0xff}}
	for name, c := range map[string]struct {
		log   listedLog
		want  []uint64
		fails bool
	}{
		"empty":           {log: listedLog{err: raftio.ErrNoSavedLog}},
		"only members":    {log: listedLog{entries: []raftpb.Entry{one, two}}, want: []uint64{1, 2}},
		"ordinary entry":  {log: listedLog{entries: []raftpb.Entry{one, {}, two}}, want: []uint64{1}},
		"later promotion": {log: listedLog{entries: []raftpb.Entry{one, two, promoted}}, want: []uint64{1, 2}},
		"damaged entry":   {log: listedLog{entries: []raftpb.Entry{one, damaged}}, fails: true},
		"read error":      {log: listedLog{entries: []raftpb.Entry{one}, err: errors.New("injected")}, fails: true},
	} {
		first, err := firstMembers(c.log, 1, 3)
		if got := slices.Sorted(maps.Keys(first)); !slices.Equal(got, c.want) || (err != nil) != c.fails {
			t.Errorf("%s: got %v and %v, want %v", name, got, err, c.want)
		}
	}
}
