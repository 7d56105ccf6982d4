package log

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/datadir"
)

// watchedNetwork shows each Raft message to see before it leaves the node.
type watchedNetwork struct {
	Network
	see func(*raftpb.Message)
}

func (n watchedNetwork) Transport(valid func(string) bool) config.TransportFactory {
	return watchedFactory{n.Network.Transport(valid), n.see}
}

type watchedFactory struct {
	config.TransportFactory
	see func(*raftpb.Message)
}

func (f watchedFactory) Create(c config.NodeHostConfig, m raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	return watchedTransport{f.TransportFactory.Create(c, m, chunks), f.see}
}

type watchedTransport struct {
	raftio.ITransport
	see func(*raftpb.Message)
}

func (t watchedTransport) GetConnection(ctx context.Context, target string) (raftio.IConnection, error) {
	conn, err := t.ITransport.GetConnection(ctx, target)
	return watchedLink{conn, t.see}, err
}

type watchedLink struct {
	raftio.IConnection
	see func(*raftpb.Message)
}

func (l watchedLink) SendMessageBatch(b raftpb.MessageBatch) error {
	for i := range b.Requests {
		l.see(&b.Requests[i])
	}
	return l.IConnection.SendMessageBatch(b)
}

// addLearner adds an empty node that does not vote, and returns its options.
func (w *network) addLearner(t *testing.T, leader *Log, node NodeID) Options {
	t.Helper()
	members := membersOf(t, leader)
	replica := members.NextReplica(node)
	if err := leader.Membership().AddMember(testContext(t), members, replica); err != nil {
		t.Fatal(err)
	}
	return w.options(t.TempDir(), datadir.JoiningIdentity(replica, ""))
}

func TestSoleVoterSendsOnlySavedCommits(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 2)
	var voter atomic.Pointer[Log]
	var early, sent atomic.Int64
	o := w.options(t.TempDir(), datadir.FirstIdentity(1, 1))
	o.Network = watchedNetwork{o.Network, func(m *raftpb.Message) {
		if l := voter.Load(); l != nil && Index(m.Commit) > l.groups()[0].saved.last() {
			early.Add(1)
		}
		sent.Add(int64(len(m.Entries)))
	}}
	logs := openNodes(t, o)
	voter.Store(logs[0])
	logs = append(logs, openNodes(t, w.addLearner(t, logs[0], 2))...)
	writeTo(t, logs[0], 100)
	writeTo(t, logs[1], 100)
	catchUp(t, logs...)
	if early.Load() > 0 || sent.Load() < 200 {
		t.Errorf("%d entries were sent, and %d messages committed unsaved ones", sent.Load(), early.Load())
	}
	compareNodes(t, logs)
	closeNodes(t, logs...)
}

func TestMessagesWaitForWhatTheyRelyOn(t *testing.T) {
	t.Parallel()
	var s savedEnd
	s.add(&raftpb.Update{State: raftpb.State{Term: 2}, EntriesToSave: []raftpb.Entry{{Index: 9, Term: 2}}})
	s.add(&raftpb.Update{EntriesToSave: []raftpb.Entry{{Index: 7, Term: 2}}}) // it replaces entries 7 to 9
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		m     raftpb.Message
		waits bool
	}{
		"unsaved entries that are not committed": {raftpb.Message{Term: 2, Commit: 7, Entries: []raftpb.Entry{{Index: 8}}}, false},
		"an unsaved commit":                      {raftpb.Message{Term: 2, Commit: 8}, true},
		"an unsaved term":                        {raftpb.Message{Term: 3, Commit: 7}, true},
	} {
		if err := s.await(stopped, &c.m); errors.Is(err, context.Canceled) != c.waits {
			t.Errorf("%s: %v", name, err)
		}
	}
	released := make(chan error)
	go func() { released <- s.await(testContext(t), &raftpb.Message{Term: 3, Commit: 8}) }()
	s.add(&raftpb.Update{State: raftpb.State{Term: 3}})
	s.add(&raftpb.Update{EntriesToSave: []raftpb.Entry{{Index: 8, Term: 3}}})
	if err := <-released; err != nil {
		t.Error(err)
	}
}

func TestConflictWithACommittedEntry(t *testing.T) {
	t.Parallel()
	entries := func(first uint64, terms ...uint64) (all []raftpb.Entry) {
		for i, term := range terms {
			all = append(all, raftpb.Entry{Index: first + uint64(i), Term: term})
		}
		return all
	}
	// The log ends with entry 10 of term 3, and the current term is 4.
	for name, c := range map[string]struct {
		commit    uint64
		m         raftpb.Message
		conflicts bool
	}{
		"the next entry":          {10, raftpb.Message{Term: 4, LogIndex: 10, LogTerm: 3, Entries: entries(11, 4)}, false},
		"repeated entries":        {10, raftpb.Message{Term: 4, LogIndex: 8, LogTerm: 2, Entries: entries(9, 3, 3, 4)}, false},
		"a later entry":           {10, raftpb.Message{Term: 5, LogIndex: 20, LogTerm: 5}, false},
		"an uncommitted end":      {9, raftpb.Message{Term: 5, LogIndex: 10, LogTerm: 4}, false},
		"a former leader":         {10, raftpb.Message{Term: 2, LogIndex: 10, LogTerm: 2}, false},
		"another last entry":      {10, raftpb.Message{Term: 4, LogIndex: 10, LogTerm: 4}, true},
		"a replaced entry":        {10, raftpb.Message{Term: 4, LogIndex: 7, LogTerm: 3, Entries: entries(8, 4)}, true},
		"a leader with too few":   {10, raftpb.Message{Term: 4, LogIndex: 10}, true},
		"an older term beyond it": {10, raftpb.Message{Term: 4, LogIndex: 12, LogTerm: 2}, true},
	} {
		var s savedEnd
		s.add(&raftpb.Update{State: raftpb.State{Term: 4, Commit: c.commit}, EntriesToSave: entries(10, 3)})
		c.m.Type = raftpb.Replicate
		if err := s.conflict(&c.m); (err != nil) != c.conflicts {
			t.Errorf("%s: %v", name, err)
		}
	}
}
