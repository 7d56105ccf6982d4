package history

import "slices"

// Lists is a serializable transaction that reads lists and appends to them. Op.Lists has its steps.
const Lists Kind = "lists"

// ListStep is a list as a transaction has seen it.
type ListStep struct {
	Key      int      `json:"key"`
	Items    []string `json:"items,omitempty"`
	Appended bool     `json:"appended,omitempty"` // the step has added the last item, which is unique
}

// Counts reports whether op has succeeded. A transaction on lists must also have written.
func (op *Op) Counts() bool {
	return op.Outcome == OK && (op.Kind != Lists || slices.ContainsFunc(op.Lists, func(s ListStep) bool { return s.Appended }))
}
