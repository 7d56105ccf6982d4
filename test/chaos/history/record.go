package history

// Record is a record in a topic that producers write to.
type Record struct {
	Offset int64
	Key    string
	Value  string
}

// Records holds the committed records of a topic, by partition and in order. Offsets have gaps
// where transactions ended or were aborted.
type Records map[int32][]Record

// Len returns the number of records.
func (r Records) Len() (n int) {
	for _, records := range r {
		n += len(records)
	}
	return n
}

// Log converts the records of a topic without transactions to a Log, which is indexed by offset.
// The result ok is false if offsets are missing.
func (r Records) Log() (log Log, ok bool) {
	log, ok = Log{}, true
	for p, records := range r {
		log[p] = make([]Change, len(records))
		for i, record := range records {
			ok = ok && record.Offset == int64(i)
			log[p][i] = Change{Key: record.Key, Value: record.Value}
		}
	}
	return log, ok
}
