package keyfilter

// Replies recognizes most new idempotency keys without a lookup in the store, which would cost
// more than all else that apply does for a row. It knows the keys of all replies from a number on, in
// two generations, so that its size is bounded. It can answer once the replies before that number,
// which were there when the node started, are forgotten. It never takes a remembered key for a new
// one, so replicas with different filters have the same state.
type Replies struct {
	most       uint64 // replies in a generation
	young, old Filter
	youngFrom  uint64 // number of the first reply in young
	oldFrom    uint64 // number of the first reply in old, or in young if old is empty
}

// NewReplies returns a filter that knows the replies from the number next on.
func NewReplies(next, most uint64) Replies {
	return Replies{most: most, youngFrom: next, oldFrom: next}
}

// Add notes that the reply with a number is remembered under key. Numbers come in order.
func (f *Replies) Add(key []byte, number uint64) {
	if number-f.youngFrom >= f.most {
		f.old, f.oldFrom = f.young, f.youngFrom
		f.young, f.youngFrom = Filter{}, number
	}
	f.young.insert(key)
}

// IsNew reports whether there is surely no reply under key. head is the number of the oldest one that
// is remembered.
func (f *Replies) IsNew(key []byte, head uint64) bool {
	return head >= f.oldFrom && f.young.IsNew(key) && f.old.IsNew(key)
}
