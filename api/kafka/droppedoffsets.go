package kafka

import (
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/materializer"
)

// droppedOffsets is the progress of a pass that removes the offsets of dropped topics, which only SQL
// still shows. A pass begins when the catalog has changed, and periodically for offsets that a
// transaction has committed after the drop. One goroutine uses it.
type droppedOffsets struct {
	version uint64 // of the catalog when the last pass began
	began   time.Time
	after   string // the last group that the pass has seen, empty between passes
}

// step handles some groups, if a pass is due.
func (d *droppedOffsets) step(ctx context.Context, s *Server) {
	if d.after == "" {
		version, now := s.o.Materializer.Catalog().Version(), s.o.Clock.Now()
		if version == d.version && !clock.Elapsed(d.began, now, expireEvery) {
			return
		}
		d.version, d.began = version, now
	}
	groups, more, err := s.commitsAfter(d.after)
	if err == nil {
		err = s.removeDropped(ctx, groups)
	}
	if err != nil {
		s.o.Logger.Warn("kafka: offsets of dropped topics are not removed yet", "error", err)
	}
	if d.after = ""; more {
		d.after = groups[len(groups)-1].id
	}
}

// removeDropped removes the offsets that groups have in dropped topics.
func (s *Server) removeDropped(ctx context.Context, groups []groupCommits) error {
	if len(groups) == 0 || len(s.droppedRemovals(groups)) == 0 {
		return nil
	}
	code := s.coordinate(ctx)
	if code == errcode.None {
		code = s.catchUp(ctx) // only a current catalog proves that a topic is gone
	}
	if code != errcode.None {
		return fmt.Errorf("coordinate groups: code %d", code)
	}
	if removals := s.droppedRemovals(groups); len(removals) > 0 {
		return s.writeFenced(ctx, s.currentTerm(), removals)
	}
	return nil
}

// droppedRemovals returns the mutations for removeDropped. Offsets under the former name of a table
// stay, because it may get that name back.
func (s *Server) droppedRemovals(groups []groupCommits) (all []materializer.Mutation) {
	topics := s.currentTopics()
	former := topics.formerNames()
	for _, g := range groups {
		for i := range g.rows {
			row := &g.rows[i]
			name := row.Row.Column(columnTopic).Str()
			if !s.isOffsetOf(topics.topic(name), row) && !former[name] && !former[withoutSuffix(name)] {
				all = append(all, removal(s.groupsTable(), row))
			}
		}
	}
	return all
}

// formerNames returns the names, without suffixes, that the topics had before their tables were renamed.
func (t *topics) formerNames() map[string]bool {
	names := map[string]bool{}
	for _, rows := range t.tables.Values() {
		for _, f := range rows.table.FormerNames {
			if rows.made() {
				names[f.Name] = true
			} else {
				names[rows.table.Namespace+"."+f.Name] = true
			}
		}
	}
	return names
}
