package history

// Change is a change in a table's log, as read at the end of a round.
type Change struct {
	Key   string
	Value string
	Gone  bool // the change is a delete
}

// Log holds the changes of a table by partition, indexed by offset.
type Log map[int32][]Change

// Fold returns the rows after the last change, by key.
func (l Log) Fold() map[string]string {
	rows := map[string]string{}
	for _, changes := range l {
		for _, c := range changes {
			if c.Gone {
				delete(rows, c.Key)
			} else {
				rows[c.Key] = c.Value
			}
		}
	}
	return rows
}
