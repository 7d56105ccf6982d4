package kafka

import (
	"errors"
	"fmt"
	"sort"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// The leader epoch of every partition is the term of the log, alone as with others: it grows with
// each election and each start. Nothing that was committed is ever cut off, but by a restore: the
// log then goes on from where the backup ends, and gives out offsets a second time. So a restored
// log begins a new era, the upper bits of the term, and what an epoch of an era before has read can
// be told from what there is now.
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

func eraOf(epoch int32) int { return int(epoch >> eraBits) }

// epoch is the leader epoch now.
func (s *Server) epoch() int32 {
	_, term := s.o.Cluster.Leader()
	return int32(term & (1<<epochBits - 1))
}

// checkEpoch compares the epoch that a client believes in, -1 for none, with the one now. A client
// from before a restore has to look whether what it read is still there. Any other older epoch is
// as good as the newest.
func checkEpoch(client, now int32) errcode.Code {
	switch {
	case client > now:
		return errcode.UnknownLeaderEpoch
	case client >= 0 && eraOf(client) < eraOf(now):
		return errcode.FencedLeaderEpoch
	}
	return errcode.None
}

// endOf returns the offset up to which what the partition had under an epoch is what it has now.
func (s *Server) endOf(t *topic, at log.Partition, epoch int32) (log.Offset, error) {
	eras := eraOf(s.epoch()) - eraOf(epoch)
	if eras <= 0 {
		return s.o.Log.End(at), nil
	}
	v, err := s.o.Materializer.View()
	if err != nil {
		return 0, fmt.Errorf("open view of restores: %w", err)
	}
	gaps, err := materializer.GapsOf(v, v.Catalog().GroupOf(at))
	start, failed := v.Start(at)
	if err = errors.Join(err, failed, v.Close()); err != nil {
		return 0, err
	}
	if eras > len(gaps) { // millions of elections look like a restore
		return s.o.Log.End(at), nil
	}
	// earlier ones may be of releases that knew no eras
	gap := gaps[len(gaps)-eras]
	if start.Index > gap.After && s.inFiles(t, int32(at.ID), 0) {
		// Data files do not show where the backup ended, so any of their offsets may have been reused.
		return start.Expired, nil
	}
	return s.endBefore(at, gap)
}

// endBefore returns where the partition ended when the log was restored that goes on behind the
// gap.
func (s *Server) endBefore(at log.Partition, g log.Gap) (log.Offset, error) {
	first, end := s.o.Log.Start(at), s.o.Log.End(at)
	var failed error
	n := sort.Search(int(end-first), func(i int) bool {
		records, err := s.o.Log.Read(at, first+log.Offset(i), 1)
		if problem.Is(err, problem.Trimmed) {
			return false
		}
		if err != nil || len(records) == 0 {
			failed = errors.Join(failed, err)
			return true
		}
		return records[0].Index > g.After
	})
	return first + log.Offset(n), failed
}
