package offsets

import (
	"context"
	"fmt"
	"sync"

	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// Lookup asks for offsets in a partition, which may be on other nodes.
type Lookup struct {
	Topic     *topic.Topic
	Partition int32
	Millis    *int64 // as for AtTime; nil if only the bounds are needed

	Located       // is set by Locate, unless it sets Err
	Err     error // a *problem.Error if the partition is unavailable
}

// Located is the result of a Lookup.
type Located struct {
	Start  int64 `json:"start"`
	End    int64 `json:"end"`
	Offset int64 `json:"offset"` // at Lookup.Millis
}

// question is a Lookup as it is sent to another node.
type question struct {
	topic     *topic.Topic // nil after it was sent
	Table     log.TableID  `json:"table"`
	Partition int32        `json:"partition"`
	Millis    *int64       `json:"millis,omitempty"`
}

// Locate answers the lookups with one call for each Raft group. A group that fails affects only its own.
func (s *Service) Locate(ctx context.Context, all ...*Lookup) {
	byGroup := map[log.GroupID][]*Lookup{}
	for _, l := range all {
		g := s.o.Node.GroupOf(l.Topic.Table.ID)
		byGroup[g] = append(byGroup[g], l)
	}
	var calls sync.WaitGroup
	for g, lookups := range byGroup {
		calls.Go(func() {
			questions := make([]question, len(lookups))
			for i, l := range lookups {
				questions[i] = question{l.Topic, l.Topic.Table.ID, l.Partition, l.Millis}
			}
			found, err := s.locate.Call(ctx, g, questions)
			if err == nil && len(found) != len(lookups) {
				err = fmt.Errorf("look up %d offsets in Raft group %d: got %d", len(lookups), g, len(found))
			}
			for i, l := range lookups {
				if l.Err = err; err == nil {
					l.Located = found[i]
				}
			}
		})
	}
	calls.Wait()
}

func (s *Service) locateHere(_ context.Context, _ log.GroupID, questions []question) ([]Located, error) {
	all := make([]Located, len(questions))
	for i, q := range questions {
		t, known := q.topic, true
		if t == nil {
			t, known = s.o.Topics.Current().OfTable(q.Table)
		}
		if !known {
			return nil, problem.New(problem.Serialization, "a topic was dropped while its offsets were read")
		}
		at, l := t.Partition(q.Partition), &all[i]
		err := s.o.Node.WhileServed(q.Table, func() (err error) {
			l.Start, l.End = int64(s.Start(t, at)), int64(s.o.Log.End(at))
			if q.Millis != nil {
				l.Offset, _, err = s.AtTime(t, at, *q.Millis, false)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}
