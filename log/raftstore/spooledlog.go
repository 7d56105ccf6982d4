package raftstore

import (
	"fmt"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// spooledLog is a Raft log that may contain stubs: entries whose large batches are stored in spool
// files.
type spooledLog struct {
	raftio.ILogDB

	group func(id uint64) *Group

	// peers reports whether entries may be sent to other nodes. Those nodes cannot use the stubs
	// that this node wrote while it had no peers.
	peers bool
}

// plainCommand is the byte that dragonboat prepends to an uncompressed proposal.
const plainCommand = 0

// IterateEntries implements raftio.ILogDB. If the node has peers, it expands stubs and counts their
// expanded sizes.
func (l spooledLog) IterateEntries(entries []raftpb.Entry, size, group, node, low, high, maxSize uint64) ([]raftpb.Entry, uint64, error) {
	had := len(entries)
	entries, stored, err := l.ILogDB.IterateEntries(entries, size, group, node, low, high, maxSize)
	if err != nil || !l.peers {
		return entries, stored, err
	}
	for i := had; i < len(entries); i++ {
		if err := l.expand(group, &entries[i]); err != nil {
			return nil, 0, fmt.Errorf("read entry %d: %w", entries[i].Index, err)
		}
		if size += uint64(entries[i].SizeUpperLimit()); maxSize > 0 && size > maxSize {
			return entries[:i+1], size, nil
		}
	}
	return entries, size, nil
}

// expand replaces the command of e with the complete command if it is a stub.
func (l spooledLog) expand(group uint64, e *raftpb.Entry) error {
	if e.Type != raftpb.EncodedEntry || len(e.Cmd) == 0 || e.Cmd[0] != plainCommand {
		return nil
	}
	whole, err := l.group(group).Expand(e.Cmd[1:], 1)
	if err != nil || whole == nil {
		return err
	}
	whole[0] = plainCommand
	e.Cmd = whole
	return nil
}

// RemoveEntriesTo implements raftio.ILogDB.
func (l spooledLog) RemoveEntriesTo(group, node, index uint64) error {
	err := l.ILogDB.RemoveEntriesTo(group, node, index)
	if err == nil {
		l.group(group).Compacted(index)
	}
	return err
}
