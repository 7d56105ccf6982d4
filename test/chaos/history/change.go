package history

// Change is a change in the log of a table, read at the end.
type Change struct {
	Key   string
	Value string
	Gone  bool // a delete
}

// Log is the changes of a table by partition. The index is the offset.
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
