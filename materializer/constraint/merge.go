package constraint

import (
	"strconv"

	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/spill"
)

// merger combines the events of a row that several actions have changed in one round, because its
// children still have the first value. It numbers the events from 1.
type merger struct {
	file         *spill.File
	number, pass int
	holders      spill.Map // the number of a row's first event, by the value that earlier passes have left
	latest       eventList // the same for the current pass, as place and nextPrefix
	lasts        spill.Map // the encoded last event of a row, by the number of its first
	merged       spill.Map // the numbers of the later events
}

// merge returns the events of a round after a merger has combined them.
func (f *Enforcer) merge(round eventList) (eventList, error) {
	m := merger{file: f.file}
	if err := round.each(f.file, m.note); err != nil || m.merged.IsZero() {
		return round, err
	}
	var all eventList
	err := round.each(f.file, func(original *event) error {
		e, number := *original, strconv.Itoa(all.count+1)
		if raw := m.lasts.Get(f.file, number); raw != "" {
			var last event
			last.decode(&codec.Decoder{Src: []byte(raw)})
			e.kind, e.next, e.nextPrefix = last.kind, last.next, last.nextPrefix
		}
		e.merged = m.merged.Get(f.file, number) != ""
		all.push(f.file, e)
		return nil
	})
	return all, err
}

func (m *merger) note(e *event) error {
	m.number++
	if e.pass == 0 || e.kind == added {
		return nil
	}
	if e.pass != m.pass { // the events of one pass belong to different rows
		if err := m.latest.each(m.file, m.hold); err != nil {
			return err
		}
		m.latest, m.pass = eventList{}, e.pass
	}
	old := e.key.with(e.value.Prefix)
	first, again := numberIn(m.holders.Get(m.file, old))
	if again {
		m.holders.Set(m.file, old, "")
		m.lasts.Set(m.file, strconv.Itoa(first), string(e.encode(nil)))
		m.merged.Set(m.file, strconv.Itoa(m.number), present)
	} else {
		first = m.number
	}
	if len(e.nextPrefix) > 0 {
		m.latest.push(m.file, event{key: e.key, nextPrefix: e.nextPrefix, place: first})
	}
	return nil
}

func (m *merger) hold(e *event) error {
	m.holders.Set(m.file, e.key.with(e.nextPrefix), strconv.Itoa(e.place))
	return nil
}

// present is the value in a spill.Map that is a set.
const present = "1"

// numberIn decodes a value of a spill.Map, unless it is missing.
func numberIn(value string) (n int, ok bool) {
	if value == "" {
		return 0, false
	}
	n, err := strconv.Atoi(value)
	return n, err == nil
}

// with returns the key in a spill.Map for a value of the key id.
func (id keyID) with(prefix []byte) string {
	return string(appendNumbers(make([]byte, 0, 16), int(id.table), int(id.key))) + string(prefix)
}

// rowName identifies a row in a spill.Map. It omits the partition, which follows from the key, so that
// ascending keys have ascending names.
func rowName(at mutation.Address) string {
	return string(appendNumbers(make([]byte, 0, 8), int(at.Partition.Table))) + at.Key
}
