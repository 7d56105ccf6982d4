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

func (c *Coordinator) inFuture(stored int64) bool { return c.o.Log.Corrected(stored) != stored }

// isOffsetOf reports whether a row of system.consumer_groups belongs to t, which may be nil.
func (c *Coordinator) isOffsetOf(t *topic.Topic, row *materializer.KeyedRow) bool {
	if t == nil {
		return false
	}
	updated := row.Row.Column(columnUpdated).Int()
	if updated > row.Timestamp && c.inFuture(updated) { // the date is when its topic got its name
		return t.Table.NamedAt() == updated
	}
	return t.Table.HadNameAt(updated)
}

// isCurrentOffset reports whether a row of system.consumer_groups belongs to the topic that has its
// name now.
func (c *Coordinator) isCurrentOffset(row *materializer.KeyedRow) bool {
	return c.isOffsetOf(c.o.Topics.Current().ByName(row.Row.Column(columnTopic).Str()), row)
}

// committedAt returns the time from which the retention of a committed offset counts.
func (c *Coordinator) committedAt(row *materializer.KeyedRow) int64 {
	if updated := row.Row.Column(columnUpdated).Int(); !c.inFuture(updated) {
		return updated
	}
	return c.o.Log.Corrected(row.Timestamp)
}

// redate corrects a date in the future in the values of a committed offset, and reports whether it
// has changed them.
func (c *Coordinator) redate(values []datum.Value) bool {
	updated := values[columnUpdated].Int()
	if !c.inFuture(updated) {
		return false
	}
	t := c.o.Topics.Current().ByName(values[columnTopic].Str())
	if t == nil || t.Table.NamedAt() >= updated {
		return false
	}
	values[columnUpdated] = datum.IntOf(datum.TimestampTZ, max(clock.Micros(c.o.Clock), t.Table.NamedAt()))
	return true
}

// redateOffsets returns the mutations that redate offsets in the future, and that remove those of
// dropped topics. They skip rows that have changed meanwhile.
func (c *Coordinator) redateOffsets(rows []materializer.KeyedRow) (all []mutation.Mutation, _ error) {
	for i := range rows {
		row := &rows[i]
		if !c.inFuture(row.Row.Column(columnUpdated).Int()) {
			continue
		}
		values := row.Row.Values()
		if !c.isCurrentOffset(row) {
			all = append(all, removal(c.groupsTable(), row))
		} else if c.redate(values) || c.inFuture(row.Timestamp) {
			m, err := c.groupsTable().RowMutation(mutation.Upsert, values)
			if err != nil {
				return nil, fmt.Errorf("redate a committed offset: %w", err)
			}
			m.Version, m.Miss = int64(row.Version), mutation.Skip
			all = append(all, m)
		}
	}
	return all, nil
}
