package materializer

// replyFilter recognizes most new idempotency keys without a lookup in the store, which would cost
// more than all else that apply does for a row. It knows the keys of all replies from a number on, in
// two generations, so that its size is bounded. It can answer once the replies before that number,
// which were there when the node started, are forgotten. It never takes a remembered key for a new
// one, so replicas with different filters have the same state.
type replyFilter struct {
	most       uint64 // replies in a generation
	young, old keyFilter
	youngFrom  uint64 // number of the first reply in young
	oldFrom    uint64 // number of the first reply in old, or in young if old is empty
}

// newReplyFilter returns a filter that knows the replies from the number next on.
func newReplyFilter(next, most uint64) replyFilter {
	return replyFilter{most: most, youngFrom: next, oldFrom: next}
}

// add notes that the reply with a number is remembered under key. Numbers come in order.
func (f *replyFilter) add(key []byte, number uint64) {
	if number-f.youngFrom >= f.most {
		f.old, f.oldFrom = f.young, f.youngFrom
		f.young, f.youngFrom = keyFilter{}, number
	}
	if f.young.room == 0 {
		f.young.grow(f.young.nextLayer())
	}
	f.young.add(key)
}

// isNew reports whether there is surely no reply under key. head is the number of the oldest one that
// is remembered.
func (f *replyFilter) isNew(key []byte, head uint64) bool {
	return head >= f.oldFrom && f.young.isNew(key) && f.old.isNew(key)
}
