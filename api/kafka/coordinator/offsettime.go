package coordinator

import (
	"fmt"

	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A committed offset is dated no earlier than the creation of its topic, which distinguishes it from
// the offsets of a dropped topic with the same name. After a reset of the log's time, a date in the
// future would also pass for a topic that is created later. The coordinator therefore redates such
// offsets. Only the offsets of a topic that was itself created in the future keep that date.

func (s *systemTables) inFuture(stored int64) bool { return s.log.Corrected(stored) != stored }

// isOffsetOf reports whether a row of system.consumer_groups belongs to t, which may be nil.
func (s *systemTables) isOffsetOf(t *topic.Topic, row *materializer.KeyedRow) bool {
	if t == nil {
		return false
	}
	updated := row.Row.Column(columnUpdated).Int()
	if updated > row.Timestamp && s.inFuture(updated) { // the date is when its topic got its name
		return t.Table.NamedAt() == updated
	}
	return t.Table.HadNameAt(updated)
}

// isCurrentOffset reports whether a row of system.consumer_groups belongs to the topic that has its
// name now.
func (s *systemTables) isCurrentOffset(row *materializer.KeyedRow) bool {
	return s.isOffsetOf(s.topics.Current().ByName(row.Row.Column(columnTopic).Str()), row)
}

// committedAt returns the time from which the retention of a committed offset counts.
func (s *systemTables) committedAt(row *materializer.KeyedRow) int64 {
	if updated := row.Row.Column(columnUpdated).Int(); !s.inFuture(updated) {
		return updated
	}
	return s.log.Corrected(row.Timestamp)
}

// redate corrects a date in the future in the values of a committed offset, and reports whether it
// has changed them.
func (s *systemTables) redate(values []datum.Value) bool {
	updated := values[columnUpdated].Int()
	if !s.inFuture(updated) {
		return false
	}
	t := s.topics.Current().ByName(values[columnTopic].Str())
	if t == nil || t.Table.NamedAt() >= updated {
		return false
	}
	values[columnUpdated] = datum.IntOf(datum.TimestampTZ, max(clock.Micros(s.clock), t.Table.NamedAt()))
	return true
}

// redateOffsets returns the mutations that redate offsets in the future, and that remove those of
// dropped topics. They skip rows that have changed meanwhile.
func (s *systemTables) redateOffsets(rows []materializer.KeyedRow) (all []mutation.Mutation, _ error) {
	for i := range rows {
		row := &rows[i]
		if !s.inFuture(row.Row.Column(columnUpdated).Int()) {
			continue
		}
		values := row.Row.Values()
		if !s.isCurrentOffset(row) {
			all = append(all, removal(s.groupsTable(), row))
		} else if s.redate(values) || s.inFuture(row.Timestamp) {
			m, err := s.groupsTable().RowMutation(mutation.Upsert, values)
			if err != nil {
				return nil, fmt.Errorf("redate a committed offset: %w", err)
			}
			m.Version, m.Miss = int64(row.Version), mutation.Skip
			all = append(all, m)
		}
	}
	return all, nil
}
