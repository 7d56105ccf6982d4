package trigger

import (
	"encoding/binary"

	"kalamlog.dev/kalam/materializer/triggerdef"
)

// event is a pending call of an action.
type event struct {
	op      triggerdef.Events
	changes int // position in Statement.changes
	action  int // position in the actions of their target, or in State.deferrer
	tag     int // Row.Tag, or for a statement trigger changes.ends
	origin  int // of a deferred trigger; see State.originOf

	before, after []byte // the encoded rows, or empty
}

func (e *event) encode(dst []byte) []byte {
	dst = append(dst, e.op)
	for _, n := range [...]int{e.changes, e.action, e.tag, e.origin, len(e.before), len(e.after)} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return append(append(dst, e.before...), e.after...)
}

// decode reads the first event of src, to which it keeps references.
func (e *event) decode(src []byte) (rest []byte) {
	var before, after int
	e.op, src = src[0], src[1:]
	for _, field := range [...]*int{&e.changes, &e.action, &e.tag, &e.origin, &before, &after} {
		n, size := binary.Uvarint(src)
		*field, src = int(n), src[size:]
	}
	e.before, e.after = src[:before], src[before:before+after]
	return src[before+after:]
}
