package history

// Lists is a serializable transaction that reads lists and appends to them. Op.Lists has its steps.
const Lists Kind = "lists"

// ListStep is a list as a transaction has seen it.
type ListStep struct {
	Key      int      `json:"key"`
	Items    []string `json:"items,omitempty"`
	Appended bool     `json:"appended,omitempty"` // the step has added the last item, which is unique
}
