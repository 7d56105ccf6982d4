package tiering

import (
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/tier"
)

// planRemoval removes the oldest segments of p that consumers cannot read, or that exceed the retention.
func (s *step) planRemoval(p log.Partition) error {
	segments := s.segments[p.ID]
	if len(segments) == 0 {
		return nil
	}
	start, err := s.node.State.RowsStart(p)
	if err != nil {
		return err
	}
	n := len(segments)
	if s.table.Topic.IsTiered() && tier.Reachable(segments, start.Offset) != nil {
		if n, err = s.expired(p, segments); err != nil {
			return err
		}
	}
	n = min(n, stepSegments-len(s.removed))
	s.removed = append(s.removed, segments[:n]...)
	return nil
}

// expired returns the number of leading segments that are deleted, too old, or above the size limit.
func (s *step) expired(p log.Partition, segments []manifest.Segment) (n int, _ error) {
	limits := s.options.Limits(s.table)
	deleted, err := s.node.State.Deleted(p)
	if err != nil {
		return 0, err
	}
	excess := int64(0)
	if limits.Bytes < limit.Unlimited {
		if excess, err = s.loggedBytes(p, manifest.SegmentsEnd(segments)); err != nil {
			return 0, err
		}
		for i := range segments {
			excess += segments[i].Bytes
		}
		excess -= int64(limits.Bytes)
	}
	for ; n < len(segments); n++ {
		old := limits.Age < limit.Unlimited && s.isOlder(segments[n].Created, time.Duration(limits.Age))
		// As in the log, the size limit keeps the newest segment.
		if !old && segments[n].Last >= deleted && (excess <= 0 || segments[n].Last+1 == s.node.Log.End(p)) {
			break
		}
		excess -= segments[n].Bytes
	}
	return n, nil
}

func (s *step) isOlder(micros int64, age time.Duration) bool {
	return s.node.Now()-s.node.Log.Corrected(micros) >= age.Microseconds()
}

// loggedBytes returns about how many bytes the log has from an offset on.
func (s *step) loggedBytes(p log.Partition, from log.Offset) (bytes int64, _ error) {
	segments, err := s.node.Log.Segments(p)
	for _, info := range segments {
		if info.End > max(from, info.Base) {
			bytes += int64(float64(info.Bytes) * float64(info.End-max(from, info.Base)) / float64(info.End-info.Base))
		}
	}
	return bytes, err
}

// planUpload uploads each sealed segment of the log of p, and the last one if its first batch is due.
func (s *step) planUpload(p log.Partition) error {
	from, end := manifest.SegmentsEnd(s.segments[p.ID]), s.node.Log.End(p)
	if !s.table.Topic.Uploads() || from >= end {
		return nil
	}
	start, err := s.node.State.RowsStart(p)
	if err != nil {
		return err
	}
	deleted, err := s.node.State.Deleted(p)
	if from = max(from, start.Offset, deleted); err != nil || from >= end {
		return err
	}
	segments, err := s.node.Log.Segments(p)
	for i := 0; err == nil && i < len(segments) && !s.isFull(); i++ {
		if info := segments[i]; info.End > max(from, info.Base) {
			err = s.planSegment(p, max(from, info.Base), info)
		}
	}
	return err
}

func (s *step) planSegment(p log.Partition, from log.Offset, info log.SegmentInfo) error {
	first, err := s.node.Log.Read(p, from, 1)
	if len(first) > 0 && (info.Sealed || s.isOlder(first[0].Timestamp, s.table.Topic.UploadDelay())) {
		s.uploads, s.bytes = append(s.uploads, upload{p, first[0].Offset, info.End}), s.bytes+info.Bytes
	}
	return err
}

// planMove moves the segments of p that are not in the place of the topic, as after a restore.
func (s *step) planMove(p log.Partition) error {
	segments := s.segments[p.ID]
	for i := 0; i < len(segments) && !s.isFull(); i++ {
		if manifest.PlaceOf(segments[i].Path) != s.place {
			s.moves, s.bytes = append(s.moves, segments[i]), s.bytes+segments[i].Bytes
		}
	}
	return nil
}
