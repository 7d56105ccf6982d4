package node

import (
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/log"
)

// Leader epochs are derived from the term of the log, which grows with each election and each
// start. Only a restore truncates committed data and reuses offsets. It therefore starts a new era, the
// upper bits of the term, which distinguishes the offsets that clients read before it.
const (
	eraBits   = 20 // of elections within an era
	epochBits = 31 // of an epoch
	lastEra   = 1<<(epochBits-eraBits) - 1
)

// TermAfterRestore returns the term in which a restored log begins, if its backup was taken in
// term. It is above every term that the old cluster reaches before it is replaced.
func TermAfterRestore(term uint64) uint64 {
	if term>>eraBits >= lastEra {
		return term
	}
	return (term>>eraBits + 1) << eraBits
}

// Era returns the era of a leader epoch or a term.
func Era[T int32 | uint64](epoch T) int { return int(epoch >> eraBits) }

// LeaderEpoch returns the current leader epoch of the partitions in the first Raft group.
func (n *Node) LeaderEpoch() int32 {
	_, term := n.o.Cluster.Leader()
	return int32(term & (1<<epochBits - 1))
}

// CheckRead returns the error code for a client that reads a table with a leader epoch, or -1 for none.
func (n *Node) CheckRead(table log.TableID, epoch int32) errcode.Code {
	if !n.Serves(table) {
		return errcode.NotLeaderOrFollower
	}
	return CheckEpoch(epoch, n.PartitionEpoch(table))
}

// CheckEpoch compares a client's epoch, or -1 for none, with the current one. An epoch from before
// a restore is fenced, so that the client checks its offsets. Other older epochs are accepted.
func CheckEpoch(client, now int32) errcode.Code {
	switch {
	case client > now:
		return errcode.UnknownLeaderEpoch
	case client >= 0 && Era(client) < Era(now):
		return errcode.FencedLeaderEpoch
	}
	return errcode.None
}
